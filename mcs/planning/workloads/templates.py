"""The pods that a controller creates from one template, and how an agent would report them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple, cast

import msgspec

from mcs.errors import BadManifest
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.claim_templates import ClaimTemplate, add_device_claim_requests
from mcs.kubernetes.objects.dependencies import list_pod_dependencies
from mcs.kubernetes.objects.runtime_classes import parse_overhead
from mcs.kubernetes.observations import check_observation_size
from mcs.kubernetes.pods.constraints import (
    extract_scheduling_constraints,
    list_non_mcs_scheduling_gates,
)
from mcs.kubernetes.pods.deadline import compute_deadline_s
from mcs.kubernetes.pods.identity import wants_target_identity
from mcs.kubernetes.pods.inferred_groups import infer_pod_group, spreads_across_clusters
from mcs.kubernetes.pods.pod_groups import add_node_conflict, parse_pod_group
from mcs.kubernetes.pods.resource_requests import compute_pod_requests
from mcs.kubernetes.pods.source_features import find_source_features
from mcs.kubernetes.pods.topology_rules import extract_topology_rules
from mcs.names import Keys
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject

_pods: Final = msgspec.json.Decoder(Pod)


class PodVariant(NamedTuple):
    """The differences between some pods of a template and the template itself.

    Attributes:
        labels: Additional labels, such as the index of a LeaderWorkerSet's replica.
        owner: The owner reference that replaces those of the template, if any.
        volumes: Additional volumes, such as the claims of one pod of a StatefulSet.
    """

    labels: Mapping[str, str] = {}
    owner: Json | None = None
    volumes: tuple[Json, ...] = ()


_NO_VARIANT: Final = PodVariant()


class PodTemplate(NamedTuple):
    """Pods with the same requests, which one object in a manifest would create.

    Attributes:
        name: The kind and name of the object, such as `Job/train`, followed by the role of the
            pods if the object has several templates.
        pods: The number of pods that run at the same time. It is 1 if `per_node` is set.
        metadata: The metadata of the pods, including their namespace and everything that the
            controller adds.
        spec: The spec of the pods. `find_workloads` applies the defaults of the API server.
        claims: The ResourceClaimTemplates in the same manifest and namespace, by name.
        per_node: Whether each matching node runs one pod, as for a DaemonSet.
        variants: If the pods differ, they are divided evenly among these variants, in order.
        stage: The position of the pods in a workflow, counted from 0. The templates with the same
            `workflow` and `stage` run at the same time, and those of other stages do not.
        workflow: The UID of the object if it runs its pods in stages, and otherwise "".
    """

    name: str
    pods: int
    metadata: Json
    spec: Json
    claims: Mapping[str, ClaimTemplate] = {}
    per_node: bool = False
    variants: tuple[PodVariant, ...] = ()
    stage: int = 0
    workflow: str = ""

    @property
    def object_title(self) -> str:
        """The kind and name of the object, without the role of the pods."""
        return self.name.partition(" ")[0]

    @property
    def namespace(self) -> str:
        """The namespace of the pods."""
        return str(self.metadata["namespace"])

    @property
    def annotations(self) -> dict[str, str]:
        """The annotations of the pods."""
        return cast(dict[str, str], get_dict(self.metadata, "annotations"))

    def observe_proxies(
        self,
        keys: Keys,
        *,
        numbers: Iterable[int],
        source: str,
        created: str,
        cluster_labels: Mapping[str, str] = {},
        is_target: bool = True,
    ) -> list[ProxyObserved]:
        """Return the observations that the agent of `source` would report for the pods.

        Args:
            keys: The annotation and label keys of mcs.
            numbers: A number for each pod, which makes the pod's name and UID unique.
            source: The cluster in which the pods would be created.
            created: The creation time of the pods.
            cluster_labels: The labels of the source cluster.
            is_target: Whether the source cluster also has the target role.

        Raises:
            BadManifest: The pod template is invalid.
            BadGroup: A group annotation is invalid.
            BadQuantity: A requested amount is invalid.
        """
        pods: list[ProxyObserved] = []
        for index, number in enumerate(numbers):
            # Parse each variant only once, and let its pods share the result, because ten thousand
            # copies of a large template would not fit in memory.
            variant = self.get_variant(index)
            if not pods or variant is not self.get_variant(index - 1):
                pod = self._observe_variant(
                    variant, keys, source, cluster_labels, is_target=is_target
                )
            name = f"{self.name}#{number}"
            pods.append(msgspec.structs.replace(pod, uid=name, name=name, created=created))
        return pods

    def get_variant(self, index: int) -> PodVariant:
        """Return the variant of the pod with an index from 0 to `pods` - 1."""
        if not self.variants:
            return _NO_VARIANT
        return self.variants[index * len(self.variants) // self.pods]

    def _observe_variant(
        self,
        variant: PodVariant,
        keys: Keys,
        source: str,
        cluster_labels: Mapping[str, str],
        *,
        is_target: bool,
    ) -> ProxyObserved:
        metadata = {
            **self.metadata,
            "labels": {**get_dict(self.metadata, "labels"), **variant.labels},
        }
        if variant.owner is not None:
            metadata["ownerReferences"] = [variant.owner]
        spec = {**self.spec, "volumes": [*variant.volumes, *get_list(self.spec, "volumes")]}
        try:
            pod = _pods.decode(msgspec.json.encode({"metadata": metadata, "spec": spec}))
            rules = extract_topology_rules(spec, pod.metadata.namespace, pod.metadata.labels or {})
        except (msgspec.DecodeError, BadManifest) as error:
            raise BadManifest(f"{self.name}: the pod template is invalid: {error}") from error
        group = parse_pod_group(pod, keys)
        if group is None and not spreads_across_clusters(rules, cluster_labels):
            group = infer_pod_group(pod, spec, keys)
        pinned = (pod.metadata.annotations or {}).get(keys.clustername_annotation, "").strip()
        # The scheduler replaces this overhead with that of the RuntimeClass in each cluster.
        constraints = msgspec.structs.replace(
            extract_scheduling_constraints(pod.spec, (), rules),
            overhead=parse_overhead(pod.spec.overhead or {}),
        )
        used = find_source_features(
            pod, spec, keys, cluster_labels, may_stay=pinned in {"", source}, is_target=is_target
        )
        proxy = ProxyObserved(
            uid=self.name,
            namespace=pod.metadata.namespace,
            name=self.name,
            created="",
            digest=self.name,
            requests=compute_pod_requests(pod.spec),
            constraints=constraints,
            priority=pod.spec.priority or 0,
            deadline_s=compute_deadline_s(pod.spec),
            gates=list_non_mcs_scheduling_gates(pod.spec),
            dependencies=(*used.list_dependencies(), *list_pod_dependencies(spec)),
            pinned_to=pinned,
            uses_target_identity=wants_target_identity(pod, keys),
            may_stay=pinned in {"", source},
            group=add_node_conflict(group, pod, spec),
        )
        if problem := check_observation_size(proxy):
            raise BadManifest(f"{self.name}: {problem}")
        return add_device_claim_requests(proxy, self.claims)


def build_template(
    workload: ManifestObject,
    template: Fields,
    pods: int,
    *,
    role: str = "",
    labels: Mapping[str, str] = {},
    annotations: Mapping[str, str] = {},
    owner: Json | None = None,
) -> PodTemplate:
    """Return the pods that a controller creates from a template.

    Args:
        workload: The object in the manifest that causes the pods.
        template: A mapping with the `metadata` and the `spec` of a pod.
        pods: The number of pods that run at the same time.
        role: The name of the template, if the object has several.
        labels: The labels that the controller adds. They replace labels of the template.
        annotations: The annotations that the controller adds, in the same way.
        owner: The reference to the pods' controller. The default is `workload`.
    """
    declared = template.get_object("metadata")
    name = f"{workload.title} {role[:253]}".strip()
    metadata: Json = {
        "name": name,
        "namespace": workload.namespace,
        "labels": {**declared.get_texts("labels"), **labels},
        "annotations": {**declared.get_texts("annotations"), **annotations},
        "ownerReferences": [owner or build_owner_reference(workload)],
    }
    return PodTemplate(name, pods, metadata, template.get_object("spec", required=True).data)


def build_owner_reference(
    workload: ManifestObject, api_version: str = "", kind: str = "", name: str = ""
) -> Json:
    """Return a controller reference to `workload`, or to an object that it would create.

    For example, the pods of a Deployment belong to a ReplicaSet.
    """
    return {
        "apiVersion": api_version or workload.api_version,
        "kind": kind or workload.kind,
        "name": name or workload.name,
        "uid": f"{workload.uid}/{name}" if name else workload.uid,
        "controller": True,
    }
