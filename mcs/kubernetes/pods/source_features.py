"""Detection of pods that work only in their source cluster.

A *source feature* is something that a pod cannot take to another cluster, such as a service mesh, a
cloud load balancer's readiness gate, or a cloud identity from the node.

A pod that uses such a feature would start in a target, and then fail in a way that mcs cannot
observe. The source therefore reports each feature as a dependency that no other cluster has, like a
volume claim. Features are detected in the stored pod, so the order of admission webhooks does not
matter.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Final, NamedTuple

from mcs.events.constraints import Dependency
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL, excludes_cluster
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.identity import wants_target_identity
from mcs.kubernetes.pods.inferred_groups import ELECTED_BY_OWNER
from mcs.kubernetes.pods.injected_values import decode_injected_values
from mcs.kubernetes.pods.platform_keys import is_load_balancer_condition
from mcs.kubernetes.pods.pod_groups import find_native_group_name
from mcs.names import Keys, is_virtual_node_name

SOURCE_FEATURE: Final = "SourceFeature"
"""The kind of the dependency for a feature. It is not a Kubernetes kind."""

_ALLOW_REMOTE: Final = 'allow-remote: "true"'
_TARGET_IDENTITY: Final = "identity: target"


class _Traits(NamedTuple):
    """The parts of a pod that show whether it depends on its source, such as on a service mesh.

    Attributes:
        containers: The names of all containers, such as `istio-proxy`.
        audiences: The audiences of projected ServiceAccount tokens.
        drivers: The drivers of inline CSI volumes.
        host_paths: The paths of `hostPath` volumes.
        has_gke_account: Whether the pod's ServiceAccount uses GKE Workload Identity.
        may_split_gang: Whether the pod is in a PodGroup whose size mcs does not know, so that
            some members might stay in the source while others leave.
    """

    pod: Pod
    containers: set[str]
    annotations: Mapping[str, str]
    audiences: set[str]
    drivers: set[str]
    host_paths: list[str]
    has_gke_account: bool
    may_split_gang: bool


class SourceFeature(NamedTuple):
    """One reason why a pod may work only in its source cluster, such as an Istio sidecar.

    Attributes:
        name: The name of the reason. It is stored in the event log, so it must not change.
        problem: A clause that says why the pod needs its source.
        matches: Returns whether the reason applies to a pod.
        remedy: The annotation, without its domain, that lets the pod run in other clusters.
    """

    name: str
    problem: str
    matches: Callable[[_Traits], bool]
    remedy: str = _ALLOW_REMOTE


def _describe_sidecar(product: str) -> str:
    return f"its {product} sidecar is configured for its source cluster"


def _describe_identity(product: str) -> str:
    return f"it gets its identity from its node ({product})"


_FEATURES: Final = (
    SourceFeature(
        "istio", _describe_sidecar("Istio"), lambda traits: "istio-proxy" in traits.containers
    ),
    SourceFeature(
        "linkerd", _describe_sidecar("Linkerd"), lambda traits: "linkerd-proxy" in traits.containers
    ),
    SourceFeature(
        "kuma", _describe_sidecar("Kuma"), lambda traits: "kuma-sidecar" in traits.containers
    ),
    SourceFeature(
        "osm",
        _describe_sidecar("Open Service Mesh"),
        lambda traits: "osm-init" in traits.containers,
    ),
    SourceFeature("dapr", _describe_sidecar("Dapr"), lambda traits: "daprd" in traits.containers),
    # The name of Consul's container depends on its version and on the pod's services.
    SourceFeature(
        "consul",
        _describe_sidecar("Consul"),
        lambda traits: "consul.hashicorp.com/connect-inject-status" in traits.annotations,
    ),
    SourceFeature(
        "load-balancer",
        "its readiness gate belongs to a load balancer that needs pods on real nodes",
        lambda traits: any(
            is_load_balancer_condition(gate.condition_type)
            for gate in traits.pod.spec.readiness_gates or ()
        ),
    ),
    SourceFeature(
        "eks-pod-identity",
        _describe_identity("EKS Pod Identity"),
        lambda traits: "pods.eks.amazonaws.com" in traits.audiences,
        _TARGET_IDENTITY,
    ),
    SourceFeature(
        "gke-workload-identity",
        _describe_identity("GKE Workload Identity"),
        lambda traits: (
            traits.has_gke_account
            or "gcsfuse.csi.storage.gke.io" in traits.drivers
            or "iam.gke.io/gke-metadata-server-enabled" in (traits.pod.spec.node_selector or {})
        ),
        _TARGET_IDENTITY,
    ),
    SourceFeature(
        "azure-pod-identity",
        _describe_identity("Azure pod-managed identity"),
        lambda traits: "aadpodidbinding" in (traits.pod.metadata.labels or {}),
        _TARGET_IDENTITY,
    ),
    SourceFeature(
        "spiffe",
        _describe_identity("SPIFFE"),
        lambda traits: (
            not traits.drivers.isdisjoint(("csi.spiffe.io", "spiffe.csi.cert-manager.io"))
            or any("/run/spire/" in f"{path}/" for path in traits.host_paths)
        ),
        _TARGET_IDENTITY,
    ),
    SourceFeature(
        "kube2iam",
        _describe_identity("kube2iam"),
        lambda traits: "iam.amazonaws.com/role" in traits.annotations,
        _TARGET_IDENTITY,
    ),
    SourceFeature(
        "pod-group",
        "the scheduler of its source cluster waits for all pods of its PodGroup",
        lambda traits: traits.may_split_gang,
        "group-size",
    ),
)
_BY_NAME: Final = {feature.name: feature for feature in _FEATURES}


class UsedFeatures(NamedTuple):
    """The reasons why a pod depends on its source cluster, such as a mesh sidecar.

    `keep_in_source` is False if the pod may run remotely anyway, for example because it has the
    annotation `allow-remote`.
    """

    features: tuple[SourceFeature, ...] = ()
    keep_in_source: bool = False

    def list_dependencies(self) -> list[Dependency]:
        """Return the dependencies that make the scheduler keep the pod in its source."""
        features = self.features if self.keep_in_source else ()
        return [Dependency(kind=SOURCE_FEATURE, name=feature.name) for feature in features]

    def list_messages(self, keys: Keys, subject: str = "the pod") -> list[str]:
        """Return a message for each reason why the pod depends on its source cluster.

        Each message starts with `subject`, and continues with "can run only in its source cluster,
        because …" or "may not work in another cluster, because …".
        """
        messages = []
        for feature in self.features:
            if self.keep_in_source:
                messages.append(f"{subject} {describe_feature(feature.name, keys.key(''))}")
                continue
            text = f"{subject} may not work in another cluster, because {feature.problem}"
            has_remedy = feature.remedy != _ALLOW_REMOTE
            remedy = f". Add the annotation {keys.key(feature.remedy)}" if has_remedy else ""
            messages.append(text + remedy)
        return messages


def find_source_features(
    pod: Pod,
    spec: Json,
    keys: Keys,
    cluster_labels: Mapping[str, str],
    *,
    may_stay: bool,
    is_target: bool = True,
) -> UsedFeatures:
    """Return what ties a pod to its source, such as a mesh sidecar, and whether it must stay.

    Args:
        pod: The elected pod.
        spec: The pod's complete spec.
        keys: The annotation and label keys of mcs.
        cluster_labels: The labels of the pod's source.
        may_stay: Whether the pod can run in its source without a delegate.
        is_target: Whether the source also has the target role. If not, the pod is allowed to
            leave, because it would never start in the source.
    """
    traits = _collect_traits(pod, spec, keys, may_stay=may_stay)
    features = tuple(
        feature
        for feature in _FEATURES
        if feature.matches(traits)
        and not (feature.remedy == _TARGET_IDENTITY and wants_target_identity(pod, keys))
    )
    pinned_to = traits.annotations.get(keys.clustername_annotation, "").strip()
    if not features or pinned_to == cluster_labels.get(CLUSTER_NAME_LABEL):
        return UsedFeatures()
    may_leave = (
        pinned_to
        or not is_target
        or traits.annotations.get(keys.allow_remote_annotation) == "true"
        or excludes_cluster(spec, cluster_labels)
        # The pod must follow its owner, which already runs in another cluster.
        or traits.annotations.get(keys.elect_annotation) == ELECTED_BY_OWNER
        or is_virtual_node_name(pod.spec.node_name)
    )
    return UsedFeatures(features, keep_in_source=not may_leave)


def describe_feature(name: str, key_prefix: str = "") -> str:
    """Explain why a pod must stay in its source, and which annotation lets it run remotely.

    `name` identifies a `SourceFeature`, such as a mesh sidecar. The text has no subject, and starts
    with "can run only in its source cluster".
    """
    # A newer agent can report a feature that this version does not know.
    feature = _BY_NAME.get(name) or SourceFeature(name, f"it uses {name}", bool)
    return (
        f"can run only in its source cluster, because {feature.problem}. To allow other clusters, "
        f"add the annotation {key_prefix}{feature.remedy}"
    )


def describe_required_features(dependencies: Iterable[Dependency]) -> list[str]:
    """Explain each `SourceFeature`, such as a mesh sidecar, that keeps a pod in its source.

    Other kinds of dependencies, such as volume claims, are skipped.
    """
    return [describe_feature(item.name) for item in dependencies if item.kind == SOURCE_FEATURE]


def _collect_traits(pod: Pod, spec: Json, keys: Keys, *, may_stay: bool) -> _Traits:
    annotations, volumes = pod.metadata.annotations or {}, _list_objects(spec, "volumes")
    injected = decode_injected_values(annotations.get(keys.injected_annotation, ""))
    return _Traits(
        pod=pod,
        containers={
            item.name for item in (*pod.spec.containers, *(pod.spec.init_containers or ()))
        },
        annotations=annotations,
        audiences={
            str(get_dict(source, "serviceAccountToken").get("audience"))
            for volume in volumes
            for source in _list_objects(get_dict(volume, "projected"), "sources")
        },
        drivers={str(get_dict(volume, "csi").get("driver")) for volume in volumes},
        host_paths=[str(get_dict(volume, "hostPath").get("path")) for volume in volumes],
        has_gke_account=injected.gke_account,
        # A gang cannot be split between the source and a target if all of its pods must leave.
        may_split_gang=may_stay
        and keys.group_size_annotation not in annotations
        and bool(find_native_group_name(pod)),
    )


def _list_objects(parent: Json, key: str) -> list[Json]:
    """Return the dicts in the list `parent[key]`, and ignore values of any other type.

    The manifest may be malformed, because no API server has validated it yet.
    """
    value = parent.get(key)
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []
