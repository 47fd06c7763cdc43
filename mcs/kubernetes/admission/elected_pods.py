"""The webhook's decision: turns an elected pod into a proxy, or rejects it. PURE.

The webhook is called again after other webhooks changed the pod (reinvocationPolicy IfNeeded), and
whenever the spec of a proxy changes: ``kubectl apply`` states the user's tolerations
again. So the answer for a proxy contains only what is missing, mostly nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Final, cast

import msgspec

from mcs.errors import BadGroup, BadManifest
from mcs.events.constraints import Group
from mcs.kubernetes.admission.hints import MAX_HINTS, hints
from mcs.kubernetes.admission.not_elected import elects
from mcs.kubernetes.admission.review_response import Creator
from mcs.kubernetes.json_data import Json, child, items
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.dependencies import dependencies
from mcs.kubernetes.observations import log_size, size_problem
from mcs.kubernetes.pods.cluster_labels import requires_any
from mcs.kubernetes.pods.constraints import constraints
from mcs.kubernetes.pods.pod_groups import group_of, named
from mcs.kubernetes.pods.proxy import (
    gated,
    is_gated,
    is_proxied,
    is_proxy,
    proxied,
    restored,
    tolerant,
    ungated,
)
from mcs.kubernetes.pods.tolerations import identity, is_default
from mcs.names import GATE, SCHEDULER_NAME, VIRTUAL_NODE_PREFIX, Keys

_TOO_LARGE: Final = 413
_INVALID: Final = 422
_LIFE_BYTES: Final = 3000  # of the events of a small pod (docs/performance.md)
_encoder: Final = msgspec.json.Encoder(order="deterministic")


class Admitted(msgspec.Struct, frozen=True, kw_only=True):
    """The pod is accepted with these JSON Patch operations; ``warnings`` are shown to the user.
    ``log_bytes``: about how much a new proxy will add to the log.
    """

    operations: tuple[Json, ...] = ()
    warnings: tuple[str, ...] = ()
    log_bytes: int = 0


class Refused(msgspec.Struct, frozen=True, kw_only=True):
    """The pod is rejected; the message names it and what to change."""

    message: str
    code: int


def mutate(
    pod: Mapping[str, object],
    keys: Keys,
    *,
    namespace: str = "",
    old: Mapping[str, object] | None = None,
    creator: Creator | None = None,
    home: str = "",
    labels: Mapping[str, str] = {},
    away: str = "",
) -> Admitted | Refused:
    """The answer for a pod that ``creator`` creates, or that is changed from ``old``.

    ``namespace``: the request's, for pods that state none. ``home``: this cluster's name, if pods
    may run in it; they do at once while mcs is ``away``: the reason. ``labels``: the cluster's.
    """
    metadata = cast(Json, pod.get("metadata") or {})
    spec = cast(Json, pod.get("spec") or {})
    annotations = cast(dict[str, str], metadata.get("annotations") or {})
    name = _name(metadata, namespace)
    copied = is_proxy(spec)
    if old is not None:
        return _changed(pod, old, keys, namespace)
    if not copied and not elects(annotations, keys):
        return Admitted()
    try:
        user = _user_spec(spec, annotations, keys)
    except BadManifest as error:
        return Refused(message=_incomplete(name, error, keys), code=_INVALID)
    pinned_to = annotations.get(keys.clustername, "").strip()
    may_stay = bool(home) and pinned_to in {"", home} and not requires_any(user, labels)
    plain = f"{away}, so it runs in this cluster" if away and may_stay else ""
    if reason := _stays(metadata, user.get("nodeName"), keys) or plain:
        return Admitted(
            operations=_plain(metadata, spec, user, keys)
            if copied
            else tuple(_annotate(metadata, {}, drops=_marks(keys))),
            warnings=(f"pod {name} is not elected: {reason}",),
        )
    asked = _read(pod, user)
    described = constraints(asked.spec), dependencies(user)
    if problem := size_problem(described):
        return Refused(message=f"pod {name}: {problem}", code=_TOO_LARGE)
    try:
        group = group_of(asked, keys)
    except BadGroup as error:
        return Refused(message=f"pod {name}: {error}", code=_INVALID)
    wanted, aside = (gated(user), {}) if may_stay else proxied(user)
    return Admitted(
        operations=(
            *_name_group(asked, group, keys),
            *_held(metadata, aside, keys, (creator or Creator()).annotations(keys)),
            *_replace(spec, wanted),
        ),
        warnings=(
            *(_sizeless(name, named(asked), keys) if group is None else ()),
            *(_hints(pod, keys) if not items(metadata, "ownerReferences") else ()),
        ),
        log_bytes=0 if copied else _LIFE_BYTES + log_size(described),  # not if called again
    )


def _hints(pod: Mapping[str, object], keys: Keys) -> Iterator[str]:
    """Warnings about annotations that are nearly right."""
    return islice(hints("Pod", pod, keys), MAX_HINTS)


def _read(pod: Mapping[str, object], user: Json) -> Pod:
    """The pod with the spec of its ``user``."""
    stated = msgspec.json.encode({**pod, "spec": user})  # convert() refuses Raw fields
    return msgspec.json.decode(stated, type=Pod)


def _changed(
    pod: Mapping[str, object], old: Mapping[str, object], keys: Keys, namespace: str
) -> Admitted | Refused:
    """Answer an update of a pod, and restore what the update overwrites of the changes by mcs.

    For example, ``kubectl apply`` replaces the tolerations and the scheduling gates as a whole.
    """
    metadata, spec = cast(Json, pod.get("metadata") or {}), cast(Json, pod.get("spec") or {})
    was = cast(Json, old.get("spec") or {})
    annotations = cast(dict[str, str], metadata.get("annotations") or {})
    before = cast(Json, cast(Json, old.get("metadata") or {}).get("annotations") or {})
    marks = {key: str(before[key]) for key in keys.creators() if key in before}
    if keys.placement in before:
        # The agent may change the placement. An admission policy stops all other users.
        marks[keys.placement] = annotations.get(keys.placement, str(before[keys.placement]))
    if is_gated(was) or not (is_proxy(spec) or is_proxy(was)):
        marked = tuple(_annotate(metadata, marks, drops=keys.creators()))
        if not is_gated(was) or _opens_gate_on_purpose(pod, old, keys):
            return Admitted(operations=marked)
        gate = () if is_gated(spec) else _replace(spec, gated(spec))
        return Admitted(
            operations=(*marked, *_hold(metadata, keys.finalizer), *gate),
            warnings=_warn_about_kept_gate(_name(metadata, namespace), spec, was),
        )
    try:
        kept = {**spec, "schedulerName": was.get("schedulerName")}  # it can never change
        user = restored(kept, annotations.get(keys.set_aside, ""))
    except BadManifest as error:
        return Refused(message=_incomplete(_name(metadata, namespace), error, keys), code=_INVALID)
    asked = _read(pod, user).spec
    if problem := size_problem((constraints(asked), dependencies(user))):
        return Refused(message=f"pod {_name(metadata, namespace)}: {problem}", code=_TOO_LARGE)
    if was.get("schedulerName") == SCHEDULER_NAME:
        wanted, aside = proxied(user)
    else:
        # ``restored`` omits the default tolerations, but the API server forbids removing them.
        defaults = filter(is_default, items(spec, "tolerations"))
        stated, aside = tolerant([*items(user, "tolerations"), *defaults])
        wanted = {**spec, "tolerations": stated}
    return Admitted(
        operations=(*_held(metadata, aside, keys, marks), *_replace(spec, wanted)),
    )


def _opens_gate_on_purpose(
    pod: Mapping[str, object], old: Mapping[str, object], keys: Keys
) -> bool:
    """Return whether an update of a gated pod may remove the gate and the finalizer.

    See ``gate_policies``, which also checks that the user is the agent or an administrator.
    """
    now, before = (child(child(each, "metadata"), "annotations") for each in (pod, old))
    spec = child(pod, "spec")
    return (
        "deletionTimestamp" in child(old, "metadata")
        or keys.placement in now
        or (is_proxy(spec) and not is_gated(spec))
        or (now.get(keys.force_local) == "true" and before.get(keys.force_local) != "true")
    )


def _warn_about_kept_gate(name: str, spec: Json, was: Json) -> tuple[str, ...]:
    """Return a warning if the gate of mcs is the only gate that an update tried to remove."""
    if is_gated(spec) or len(items(spec, "schedulingGates")) + 1 < len(
        items(was, "schedulingGates")
    ):
        return ()
    return (f"pod {name} keeps the scheduling gate {GATE} until mcs has chosen a cluster",)


def _name_group(pod: Pod, group: Group | None, keys: Keys) -> Iterator[Json]:
    """Note the name of a group that a field of Kubernetes states: where its feature is off, the API
    server drops the field after this webhook.
    """
    stated = pod.spec.scheduling_group or pod.spec.workload_ref
    if group is not None and stated and keys.group not in (pod.metadata.annotations or {}):
        path = f"/metadata/annotations/{_escaped(keys.group)}"
        yield {"op": "add", "path": path, "value": group.name.replace("/", ".")}


def _sizeless(name: str, group: str, keys: Keys) -> tuple[str, ...]:
    """A warning about a pod with a group name of Kubernetes but no group size."""
    if not group:
        return ()
    words = f"pod {name} is placed by itself, not with its group {group!r}"
    return (f"{words}: annotate {keys.group_size} to have so many placed all or none",)


def _name(metadata: Json, namespace: str) -> str:
    """The pod's name for messages. With ``generateName`` it has none yet."""
    name = metadata.get("name") or f"{metadata.get('generateName') or ''}*"
    return f"{metadata.get('namespace') or namespace}/{name}"


def _incomplete(name: str, error: BadManifest, keys: Keys) -> str:
    return (
        f"pod {name} is a copy of an elected pod without its annotation {keys.set_aside} ({error}):"
        f" copy that, too (kubectl debug --keep-annotations), or create the pod from its manifest"
    )


def _stays(metadata: Json, bound: object, keys: Keys) -> str:
    """Why a pod with the annotation, or a copy of a proxy, is not elected; empty: it is."""
    stated = cast(dict[str, str], metadata.get("annotations") or {})
    if keys.elect in stated and not elects(stated, keys):
        return f"its annotation {keys.elect} is {stated[keys.elect]!r}"
    if bound:
        return f"it is bound to node {bound} by hand and runs there; remove spec.nodeName"
    if _owned_by("DaemonSet", metadata):
        return f"it belongs to a DaemonSet and so to a node; remove {keys.elect} from its template"
    return ""


def _owned_by(kind: str, metadata: Json) -> bool:
    return any(
        reference.get("kind") == kind and reference.get("controller")
        for reference in items(metadata, "ownerReferences")
    )


def _user_spec(spec: Json, annotations: dict[str, str], keys: Keys) -> Json:
    """The user's spec as admission completed it, of a new pod or of a copy of a proxy.

    Raises:
        BadManifest: what the proxy set aside is not known.
    """
    if not is_proxied(spec):
        return ungated(spec)
    user = restored(spec, annotations.get(keys.set_aside, ""))
    if str(user.get("nodeName", "")).startswith(VIRTUAL_NODE_PREFIX):
        del user["nodeName"]  # a copy is elected again
    return user


def _held(metadata: Json, aside: Json, keys: Keys, trusted: Mapping[str, str]) -> Iterator[Json]:
    """The operations on a proxy's metadata; ``aside``: what its spec sets aside; ``trusted``: the
    annotations with its creator and its placement.
    """
    annotations = cast(dict[str, str], metadata.get("annotations") or {})
    marks = {keys.elect: annotations.get(keys.elect, ""), **trusted}
    if aside:
        marks[keys.set_aside] = _encoder.encode(aside).decode()
    yield from _annotate(metadata, marks, drops=_marks(keys))
    yield from _hold(metadata, keys.finalizer)


def _marks(keys: Keys) -> tuple[str, ...]:
    """The annotations that only mcs writes on pods of users."""
    return (keys.set_aside, keys.placement, keys.delegate_name, *keys.creators())


def _plain(metadata: Json, spec: Json, user: Json, keys: Keys) -> tuple[Json, ...]:
    """The operations that make the copy of a proxy an ordinary pod."""
    held = cast(list[str], metadata.get("finalizers") or [])
    others = [finalizer for finalizer in held if finalizer != keys.finalizer]
    let_go: Json = {"op": "add", "path": "/metadata/finalizers", "value": others}
    return (*_annotate(metadata, {}, drops=_marks(keys)), let_go, *_replace(spec, user))


def _annotate(metadata: Json, marks: Mapping[str, str], *, drops: Sequence[str]) -> Iterator[Json]:
    """Set the annotations ``marks``, and remove those of ``drops`` that are not among them."""
    annotations = cast(dict[str, str], metadata.get("annotations") or {})
    if marks and not annotations:
        yield {"op": "add", "path": "/metadata/annotations", "value": {}}
    for key, value in marks.items():
        if annotations.get(key) != value:
            yield {"op": "add", "path": f"/metadata/annotations/{_escaped(key)}", "value": value}
    for key in drops:
        if key in annotations and key not in marks:
            yield {"op": "remove", "path": f"/metadata/annotations/{_escaped(key)}"}


def _hold(metadata: Json, finalizer: str) -> Iterator[Json]:
    held = cast(list[str], metadata.get("finalizers") or [])
    if finalizer not in held:
        yield {"op": "add", "path": "/metadata/finalizers", "value": [*held, finalizer]}


def _replace(spec: Json, wanted: Json) -> Iterator[Json]:
    """One operation for each field of the spec that differs."""
    for key in sorted(spec.keys() | wanted.keys()):
        if key not in wanted:
            yield {"op": "remove", "path": f"/spec/{_escaped(key)}"}
        elif spec.get(key) != wanted[key] and not (
            key == "tolerations"
            and len(items(spec, key)) == len(items(wanted, key))  # in any order
            and {*map(identity, items(spec, key))} == {*map(identity, items(wanted, key))}
        ):
            yield {"op": "add", "path": f"/spec/{_escaped(key)}", "value": wanted[key]}


def _escaped(key: str) -> str:
    return key.replace("~", "~0").replace("/", "~1")
