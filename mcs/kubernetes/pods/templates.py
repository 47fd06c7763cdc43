"""The pods that the objects of a manifest would create, whatever their kind.

A pod template is a mapping whose ``spec`` lists containers; Argo's name a ``container`` themselves.
``replicas`` and ``parallelism`` around a template say how many pods of it run at a time.
"""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple, cast

import msgspec

from mcs.errors import BadManifest
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.admission.not_elected import elects
from mcs.kubernetes.json_data import Json, child, items
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.claim_templates import ClaimTemplate, with_claims
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE, dependencies
from mcs.kubernetes.pods.constraints import constraints, gates
from mcs.kubernetes.pods.pod_groups import group_of
from mcs.kubernetes.pods.resource_requests import effective_requests
from mcs.names import Keys

MAX_PODS: Final = 10_000
_COUNTS: Final = ("replicas", "parallelism")
_NO_WORKLOADS: Final = ("CustomResourceDefinition", "ConfigMap", "Secret")
_MAX_PARTS: Final = 100_000  # an alias in YAML may name a part a million times
_MAX_NAME: Final = 1000  # each pod gets a copy; Kubernetes allows 253 characters for a name
_ARGO: Final = ("container", "script")
_pods: Final = msgspec.json.Decoder(Pod)


class PodTemplate(NamedTuple):
    """``pods`` equal pods of one object; ``name``: ``Job/train``, or with the template's own;
    ``claims``: the claim templates beside it, by name.
    """

    name: str
    pods: int
    metadata: Json
    spec: Json
    claims: Mapping[str, ClaimTemplate] = {}

    def proxy(self, keys: Keys, *, number: int, source: str, created: str) -> ProxyObserved:
        """What an agent would report of one pod, created in cluster ``source``.

        Raises:
            BadManifest, BadGroup, BadQuantity: the API server or the webhook would refuse it.
        """
        try:
            spec = {**self.spec, **{kind: _defaulted(self.spec, kind) for kind in _CONTAINERS}}
            pod = _pods.decode(msgspec.json.encode({"metadata": self.metadata, "spec": spec}))
        except (msgspec.DecodeError, TypeError, AttributeError) as error:
            raise BadManifest(f"{self.name}: its pod template is invalid: {error}") from error
        annotations = pod.metadata.annotations or {}
        pinned = annotations.get(keys.clustername, "").strip()
        proxy = ProxyObserved(
            uid=f"{self.name}#{number}",
            namespace=pod.metadata.namespace,
            name=f"{self.name}#{number}",
            created=created,
            digest=self.name,
            requests=effective_requests(pod.spec),
            constraints=constraints(pod.spec),
            priority=pod.spec.priority or 0,
            gates=gates(pod.spec),
            dependencies=dependencies(spec),
            pinned_to=pinned,
            may_stay=pinned in {"", source},
            group=group_of(pod, keys),
        )
        return with_claims(proxy, self.claims)

    def proxies(
        self, keys: Keys, *, numbers: Iterable[int], source: str, created: str
    ) -> list[ProxyObserved]:
        """Return what ``proxy`` returns for each number.

        The template is read once and its parts are shared, because ten thousand copies of a large
        template would not fit in memory.
        """
        pods: list[ProxyObserved] = []
        for number in numbers:
            if pods:
                name = f"{self.name}#{number}"
                pods.append(msgspec.structs.replace(pods[0], uid=name, name=name))
            else:
                pods.append(self.proxy(keys, number=number, source=source, created=created))
        return pods

    def elected(self, keys: Keys) -> bool:
        """Whether its pods have the annotation."""
        return elects(cast(dict[str, str], child(self.metadata, "annotations")), keys)


_CONTAINERS: Final = ("containers", "initContainers")


def pod_templates(documents: Sequence[object], namespace: str = "") -> list[PodTemplate]:
    """The pod templates in these documents; ``namespace``: of objects that state none.

    Raises:
        BadManifest: there is none, or too much.
    """
    found, parts = list[PodTemplate](), 0
    claims = defaultdict[str, dict[str, ClaimTemplate]](dict)
    for item, (space, name) in stated(documents, CLAIM_TEMPLATE, namespace):
        with contextlib.suppress(msgspec.ValidationError):  # the API server refuses it
            claims[space][name] = msgspec.convert(item, ClaimTemplate)
    try:
        for each in _walk(list(documents), _Place(namespace=namespace)):
            parts += 1
            if isinstance(each, PodTemplate):
                found.append(each._replace(claims=claims[str(each.metadata["namespace"])]))
            if parts > _MAX_PARTS:
                raise BadManifest(f"more than {_MAX_PARTS:,} parts: ask about fewer objects")
    except RecursionError as error:
        raise BadManifest("nested too deep: an alias may name what it is a part of") from error
    if not found:
        raise BadManifest("no pod, and nothing with a pod template")
    if (count := sum(each.pods for each in found)) > MAX_PODS:
        raise BadManifest(f"{count:,} pods: ask about {MAX_PODS:,} at most")
    return found


def stated(
    documents: Iterable[object], kind: str, namespace: str
) -> Iterator[tuple[Json, tuple[str, str]]]:
    """The objects of a kind in these documents, each with its namespace and name; ``namespace``: of
    those that state none. In YAML, aliases may name a part again and again: it is read once.
    """
    parts, seen = list(documents), set[int]()
    for each in parts:
        if id(each) in seen:
            continue
        seen.add(id(each))
        if isinstance(each, list):
            parts += each
        if not isinstance(each, dict):
            continue
        parts.append(each.get("items"))
        if each.get("kind") == kind:
            metadata = child(each, "metadata")
            yield each, (str(metadata.get("namespace") or namespace), str(metadata.get("name")))


class _Place(NamedTuple):
    """Where in a document a part is."""

    namespace: str
    title: str = ""
    within: str = ""
    pods: int = 1


def _walk(part: object, place: _Place) -> Iterator[PodTemplate | None]:
    """The templates below a part, and None for each other part."""
    yield None
    if isinstance(part, list):
        for each in part:
            yield from _walk(each, place)
    if not isinstance(part, dict):
        return
    node = cast(Json, part)
    if "kind" in node and "apiVersion" in node:
        if node["kind"] in _NO_WORKLOADS:
            return
        place = _object(node, place)
    place = place._replace(pods=place.pods * _count(node))
    if (made := _template(node, place)) is not None:
        yield made
        return
    own = node.get("groupName") or node.get("name")
    if isinstance(own, str):
        place = place._replace(within=own)
    for key, each in node.items():
        named = isinstance(each, dict) and "replicas" in each and "template" in each
        inner = place._replace(within=key) if named and key != "spec" else place
        yield from _walk(each, inner)


def _object(node: Json, place: _Place) -> _Place:
    metadata = child(node, "metadata")
    name = metadata.get("name") or f"{metadata.get('generateName') or ''}*"
    namespace = str(metadata.get("namespace") or place.namespace)
    return place._replace(namespace=namespace, title=f"{node['kind']}/{name}", within="")


def _count(node: Json) -> int:
    """How many pods of each template below run at a time."""
    count = 1
    for key in _COUNTS:
        stated = node.get(key)
        if isinstance(stated, int) and not isinstance(stated, bool) and stated >= 0:
            count *= stated
    done = node.get("completions")
    return min(count, done) if isinstance(done, int) and "parallelism" in node else count


def _template(node: Json, place: _Place) -> PodTemplate | None:
    spec = child(node, "spec")
    if not isinstance(spec.get("containers"), list):
        main = next((node[key] for key in _ARGO if isinstance(node.get(key), dict)), None)
        if main is None or "name" not in node:
            return None
        spec = {**node, "containers": [main]}
        place = place._replace(within=str(node["name"]))
    name = f"{place.title} {place.within}".strip()
    if len(name) + len(place.namespace) > _MAX_NAME:
        raise BadManifest(
            f"{name[:60]}: its name and namespace have more than {_MAX_NAME:,} characters. "
            "Use shorter names"
        )
    metadata = {**child(node, "metadata"), "name": name, "namespace": place.namespace}
    return PodTemplate(name, place.pods, metadata, spec)


def _defaulted(spec: Json, kind: str) -> list[Json]:
    """The containers with their requests: what they leave out is their limit."""
    made = []
    for container in items(spec, kind):
        resources = child(container, "resources")
        requests = {**child(resources, "limits"), **child(resources, "requests")}
        made.append({**container, "resources": {**resources, "requests": requests}})
    return made
