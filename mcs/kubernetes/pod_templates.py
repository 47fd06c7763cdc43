"""Discovery of the pods that the objects in a manifest would create, for any kind of object.

A pod template is a mapping whose `spec` lists containers, or an Argo template with a `container` or
a `script`. The `replicas` and `parallelism` fields around a template determine how many of its pods
run at the same time.
"""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple, cast

import msgspec

from mcs.errors import BadManifest
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.admission.not_elected import has_elect_annotation
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.claim_templates import ClaimTemplate, add_device_claim_requests
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE, list_pod_dependencies
from mcs.kubernetes.pods.constraints import (
    extract_scheduling_constraints,
    list_non_mcs_scheduling_gates,
)
from mcs.kubernetes.pods.identity import wants_target_identity
from mcs.kubernetes.pods.pod_groups import add_node_conflict, parse_pod_group
from mcs.kubernetes.pods.resource_requests import compute_pod_requests
from mcs.names import Keys

MAX_PODS: Final = 10_000
_COUNT_FIELDS: Final = ("replicas", "parallelism")
_KINDS_WITHOUT_PODS: Final = ("CustomResourceDefinition", "ConfigMap", "Secret")
# YAML aliases can repeat a value millions of times.
_MAX_VALUES: Final = 100_000
# A template's name is repeated for each of its pods, so its length is limited. Kubernetes itself
# allows only 253 characters.
_MAX_NAME: Final = 1000
_ARGO_CONTAINER_FIELDS: Final = ("container", "script")
_pods: Final = msgspec.json.Decoder(Pod)


class PodTemplate(NamedTuple):
    """A pod template that was found in a manifest.

    Attributes:
        name: The kind and name of the object, such as `Job/train`, followed by the template's own
            name if it has one.
        pods: The number of identical pods that run at the same time.
        metadata: The metadata of the pods.
        spec: The spec of the pods.
        claims: The ResourceClaimTemplates in the same manifest and namespace, by name.
    """

    name: str
    pods: int
    metadata: Json
    spec: Json
    claims: Mapping[str, ClaimTemplate] = {}

    def observe_proxy(self, keys: Keys, *, number: int, source: str, created: str) -> ProxyObserved:
        """Return the observation that the agent of `source` would report for one of the pods.

        Raises:
            BadManifest: The pod template is invalid.
            BadGroup: A group annotation is invalid.
            BadQuantity: A requested amount is invalid.
        """
        try:
            spec = {
                **self.spec,
                **{kind: _default_requests(self.spec, kind) for kind in _CONTAINERS},
            }
            pod = _pods.decode(msgspec.json.encode({"metadata": self.metadata, "spec": spec}))
        except (msgspec.DecodeError, TypeError, AttributeError) as error:
            raise BadManifest(f"{self.name}: the pod template is invalid: {error}") from error
        annotations = pod.metadata.annotations or {}
        pinned = annotations.get(keys.clustername_annotation, "").strip()
        proxy = ProxyObserved(
            uid=f"{self.name}#{number}",
            namespace=pod.metadata.namespace,
            name=f"{self.name}#{number}",
            created=created,
            digest=self.name,
            requests=compute_pod_requests(pod.spec),
            constraints=extract_scheduling_constraints(pod.spec),
            priority=pod.spec.priority or 0,
            gates=list_non_mcs_scheduling_gates(pod.spec),
            dependencies=list_pod_dependencies(spec),
            pinned_to=pinned,
            uses_target_identity=wants_target_identity(pod, keys),
            may_stay=pinned in {"", source},
            group=add_node_conflict(parse_pod_group(pod, keys), pod, spec),
        )
        return add_device_claim_requests(proxy, self.claims)

    def observe_proxies(
        self, keys: Keys, *, numbers: Iterable[int], source: str, created: str
    ) -> list[ProxyObserved]:
        """Return the result of `observe_proxy` for each pod number.

        The template is parsed once and its parts are shared, because ten thousand copies of a large
        template would not fit in memory.
        """
        pods: list[ProxyObserved] = []
        for number in numbers:
            if pods:
                name = f"{self.name}#{number}"
                pods.append(msgspec.structs.replace(pods[0], uid=name, name=name))
            else:
                pods.append(self.observe_proxy(keys, number=number, source=source, created=created))
        return pods

    def is_elected(self, keys: Keys) -> bool:
        """Return whether the template has the annotation that elects its pods."""
        return has_elect_annotation(
            cast(dict[str, str], get_dict(self.metadata, "annotations")), keys
        )


_CONTAINERS: Final = ("containers", "initContainers")


def find_pod_templates(documents: Sequence[object], namespace: str = "") -> list[PodTemplate]:
    """Return the pod templates in a list of YAML documents.

    Args:
        documents: The decoded documents.
        namespace: The namespace of objects that do not declare one.

    Raises:
        BadManifest: The documents contain no pod template, or exceed a size limit.
    """
    templates, visited = list[PodTemplate](), 0
    claims = defaultdict[str, dict[str, ClaimTemplate]](dict)
    for item, (claim_namespace, name) in find_objects_of_kind(documents, CLAIM_TEMPLATE, namespace):
        # An invalid claim template is ignored, because the API server would not create it.
        with contextlib.suppress(msgspec.ValidationError):
            claims[claim_namespace][name] = msgspec.convert(item, ClaimTemplate)
    try:
        for template in _walk(list(documents), _WalkContext(namespace=namespace)):
            visited += 1
            if isinstance(template, PodTemplate):
                templates.append(
                    template._replace(claims=claims[str(template.metadata["namespace"])])
                )
            if visited > _MAX_VALUES:
                raise BadManifest(
                    f"the manifest has more than {_MAX_VALUES:,} values: pass fewer objects"
                )
    except RecursionError as error:
        raise BadManifest(
            "the manifest is nested too deeply: check for a YAML alias that contains itself"
        ) from error
    if not templates:
        raise BadManifest("the manifest contains no pod and no object with a pod template")
    if (count := sum(template.pods for template in templates)) > MAX_PODS:
        raise BadManifest(
            f"the manifest would create {count:,} pods, but the limit is {MAX_PODS:,}"
        )
    return templates


def find_objects_of_kind(
    documents: Iterable[object], kind: str, namespace: str
) -> Iterator[tuple[Json, tuple[str, str]]]:
    """Yield each object of a kind in the documents, together with its namespace and name.

    `namespace` applies to objects that do not declare one. A value that YAML aliases repeat is
    visited only once.
    """
    queue, seen = list(documents), set[int]()
    # The loop also visits the values that it appends, such as the items of a `List`.
    for value in queue:
        if id(value) in seen:
            continue
        seen.add(id(value))
        if isinstance(value, list):
            queue += value
        if not isinstance(value, dict):
            continue
        queue.append(value.get("items"))
        if value.get("kind") == kind:
            metadata = get_dict(value, "metadata")
            yield value, (str(metadata.get("namespace") or namespace), str(metadata.get("name")))


class _WalkContext(NamedTuple):
    """The namespace, names and replica count that a YAML value inherits from enclosing objects.

    Attributes:
        namespace: The namespace of the enclosing object.
        title: The kind and name of the enclosing object.
        within: The name of the enclosing replica group or template.
        pods: The product of the enclosing replica counts.
    """

    namespace: str
    title: str = ""
    within: str = ""
    pods: int = 1


def _walk(value: object, context: _WalkContext) -> Iterator[PodTemplate | None]:
    """Yield the pod templates in a YAML value, and None for each value that is visited.

    The caller counts the yielded items to limit the search.
    """
    yield None
    if isinstance(value, list):
        for item in value:
            yield from _walk(item, context)
    if not isinstance(value, dict):
        return
    node = cast(Json, value)
    if "kind" in node and "apiVersion" in node:
        if node["kind"] in _KINDS_WITHOUT_PODS:
            return
        context = _enter_object(node, context)
    context = context._replace(pods=context.pods * _count_replicas(node))
    if (template := _parse_template(node, context)) is not None:
        yield template
        return
    group_name = node.get("groupName") or node.get("name")
    if isinstance(group_name, str):
        context = context._replace(within=group_name)
    for key, item in node.items():
        # A Kubeflow job has a mapping from role names, such as `Worker`, to replica specs. If the
        # item is such a replica spec, use its key to name the pod template.
        is_replica_spec = isinstance(item, dict) and "replicas" in item and "template" in item
        inner = context._replace(within=key) if is_replica_spec and key != "spec" else context
        yield from _walk(item, inner)


def _enter_object(node: Json, context: _WalkContext) -> _WalkContext:
    metadata = get_dict(node, "metadata")
    name = metadata.get("name") or f"{metadata.get('generateName') or ''}*"
    namespace = str(metadata.get("namespace") or context.namespace)
    return context._replace(namespace=namespace, title=f"{node['kind']}/{name}", within="")


def _count_replicas(node: Json) -> int:
    """Return how many pods of each template inside this mapping run at the same time."""
    count = 1
    for key in _COUNT_FIELDS:
        value = node.get(key)
        if isinstance(value, int) and not isinstance(value, bool) and value >= 0:
            count *= value
    completions = node.get("completions")
    return (
        min(count, completions) if isinstance(completions, int) and "parallelism" in node else count
    )


def _parse_template(node: Json, context: _WalkContext) -> PodTemplate | None:
    """Return the pod template that this mapping defines, or None if it is not a template."""
    spec = get_dict(node, "spec")
    if not isinstance(spec.get("containers"), list):
        main = next(
            (node[key] for key in _ARGO_CONTAINER_FIELDS if isinstance(node.get(key), dict)), None
        )
        if main is None or "name" not in node:
            return None
        spec = {**node, "containers": [main]}
        context = context._replace(within=str(node["name"]))
    name = f"{context.title} {context.within}".strip()
    if len(name) + len(context.namespace) > _MAX_NAME:
        raise BadManifest(
            f"{name[:60]}: the pod template's name and namespace have more than {_MAX_NAME:,} "
            "characters. Use shorter names"
        )
    metadata = {**get_dict(node, "metadata"), "name": name, "namespace": context.namespace}
    return PodTemplate(name, context.pods, metadata, spec)


def _default_requests(spec: Json, kind: str) -> list[Json]:
    """Return the containers with each missing request set to its limit, as the API server does."""
    containers = []
    for container in get_list(spec, kind):
        resources = get_dict(container, "resources")
        requests = {**get_dict(resources, "limits"), **get_dict(resources, "requests")}
        containers.append({**container, "resources": {**resources, "requests": requests}})
    return containers
