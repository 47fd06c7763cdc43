"""The tolerations that a proxy needs on its virtual node, derived from the user's tolerations.

Two taints evict pods from a virtual node:

- `not-ready` means that the scheduler has declared the target lost. The user's own tolerations
  determine how long a pod waits for the target to recover. A lost target is like an unreachable
  node, so the user's limit for `unreachable` replaces the default limit for `not-ready`.
- `unreachable` means that the node's Lease is not renewed, so only the agent or NATS is down. That
  must not evict any pod, so a proxy tolerates this taint without a time limit.

A proxy always declares the toleration of `unreachable`. Otherwise, DefaultTolerationSeconds would
add one with a limit of 300 seconds, and the shortest limit of all matching tolerations applies
(`getMinTolerationTime` in pkg/controller/tainteviction).

The admission plugin PodTolerationRestriction, which AKS enables, removes each toleration that
another one covers (`MergeTolerations` in pkg/util/tolerations). A proxy with a *broad toleration*,
such as that of all taints, can therefore lack the tolerations of mcs.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, cast

from mcs.kubernetes.pod_state import contains_broad_toleration
from mcs.names import PROVIDER, VIRTUAL_NODE_TAINT

Toleration = Mapping[str, object]

NOT_READY_TAINT: Final = "node.kubernetes.io/not-ready"
UNREACHABLE_TAINT: Final = "node.kubernetes.io/unreachable"
NO_EXECUTE: Final = "NoExecute"
DEFAULT_SECONDS: Final = 300

PROXY_TOLERATIONS: Final[tuple[dict[str, object], ...]] = (
    {
        "key": VIRTUAL_NODE_TAINT,
        "operator": "Equal",
        "value": PROVIDER,
        "effect": "NoSchedule",
    },
    {"key": UNREACHABLE_TAINT, "operator": "Exists", "effect": NO_EXECUTE},
)
"""The tolerations of every proxy: first for virtual nodes, then for unreachable nodes."""
_DEFAULT_NOT_READY: Final = {
    **PROXY_TOLERATIONS[1],
    "key": NOT_READY_TAINT,
    "tolerationSeconds": DEFAULT_SECONDS,
}


def to_proxy_tolerations(tolerations: Sequence[Toleration]) -> list[dict[str, object]]:
    """Return the tolerations of a new proxy, which tolerates `unreachable` without a time limit.

    A time-limited toleration of all taints would also limit `unreachable`, so it is narrowed to
    `not-ready`. Any other NoExecute taint on the virtual node then evicts the pod at once.
    """
    visible = (
        {**item, "key": NOT_READY_TAINT} if _limits_unreachable(item) else item
        for item in _replace_default_limit(tolerations)
        if not (_limits_unreachable(item) and item.get("key"))
    )
    kept = {
        make_toleration_key(item): dict(item) for item in visible if item not in PROXY_TOLERATIONS
    }
    return [*kept.values(), *map(dict, PROXY_TOLERATIONS)]


def remove_unreachable_time_limits(tolerations: Sequence[Toleration]) -> list[dict[str, object]]:
    """Return `tolerations` without time limits on unreachable nodes, plus those of a proxy.

    Unlike `to_proxy_tolerations`, this only adds tolerations and lifts time limits, because the API
    server does not let an update remove a toleration.
    """
    stand_ins = (
        {**item, "key": NOT_READY_TAINT}
        for item in tolerations
        if _limits_unreachable(item) and not item.get("key")
    )
    lifted = (
        _remove_time_limit(item) if _limits_unreachable(item) else item
        for item in _replace_default_limit(tolerations)
    )
    return [
        *{
            make_toleration_key(item): dict(item)
            for item in (*stand_ins, *lifted, *PROXY_TOLERATIONS)
        }.values()
    ]


def restore_unreachable_time_limit(
    tolerations: Sequence[Toleration], originals: Sequence[Toleration]
) -> list[dict[str, object]]:
    """Restore the time limit of a local pod's tolerations for unreachable nodes.

    The shortest limit of all matching tolerations applies, so it is enough to set that limit on the
    toleration of `unreachable`.
    """
    tolerations = restore_default_limit(tolerations, originals)
    limits = [
        cast(int, item["tolerationSeconds"]) for item in originals if _limits_unreachable(item)
    ]
    others = (*originals, *(item for item in tolerations if item not in PROXY_TOLERATIONS))
    if not limits and not any(map(_tolerates_unreachable, others)):
        # The user declared no toleration for unreachable nodes, so the pod originally had the
        # default toleration of Kubernetes. Restore the time limit of that default toleration.
        limits = [DEFAULT_SECONDS]
    limit = {"tolerationSeconds": min(limits)} if limits else {}
    return [
        {**item, **limit} if item == PROXY_TOLERATIONS[1] else dict(item) for item in tolerations
    ]


def select_tolerations_to_save(tolerations: Sequence[Toleration]) -> list[dict[str, object]]:
    """Return the user's tolerations that must be saved because a proxy replaces or repeats them."""
    saved = [
        dict(item)
        for item in tolerations
        if _may_be_set_aside(item) and not is_default_toleration(item)
    ]
    if _build_not_ready_toleration(tolerations) != _DEFAULT_NOT_READY:
        saved.append(dict(_DEFAULT_NOT_READY))
    return saved


def to_user_tolerations(
    on_proxy: Sequence[Toleration], originals: Sequence[Toleration], *, lifted: bool = False
) -> list[dict[str, object]]:
    """Reconstruct the user's tolerations from the proxy's tolerations and the saved originals.

    Any user can write the set-aside annotation, so tolerations that mcs would never set aside are
    ignored there. Those must be on the proxy, where the source's admission policies check them. A
    toleration that equals the stand-in for a set-aside one is dropped, because the set-aside
    toleration covers the same taint for the same time.

    Args:
        on_proxy: The tolerations of the proxy.
        originals: The tolerations in the set-aside annotation.
        lifted: Whether `remove_unreachable_time_limits` produced the proxy's tolerations.
    """
    on_proxy = restore_default_limit(on_proxy, originals)
    trusted = [item for item in originals if _may_be_set_aside(item)]
    stand_ins = [{**item, "key": NOT_READY_TAINT} for item in trusted if not item.get("key")]
    if lifted:
        stand_ins += [_remove_time_limit(item) for item in trusted if item not in PROXY_TOLERATIONS]
    left_out = {*map(make_toleration_key, PROXY_TOLERATIONS), *map(make_toleration_key, stand_ins)}
    visible = [dict(item) for item in on_proxy if make_toleration_key(item) not in left_out]
    visible_keys = {*map(make_toleration_key, visible)}
    return visible + [
        dict(item) for item in trusted if make_toleration_key(item) not in visible_keys
    ]


def make_toleration_key(toleration: Toleration) -> frozenset[tuple[str, object]]:
    """Return a hashable key for a toleration, to compare thousands of them in linear time."""
    return frozenset(toleration.items())


def contains_proxy_toleration(tolerations: Sequence[Toleration]) -> bool:
    """Return whether a list contains the toleration of virtual nodes that every proxy gets."""
    return PROXY_TOLERATIONS[0] in tolerations


def remove_merged_tolerations(
    wanted: Sequence[Toleration], stored: Sequence[Toleration]
) -> list[Toleration]:
    """Return `wanted` without the tolerations of mcs that were merged into others in `stored`."""
    never_evicted = any(
        _tolerates_unreachable(item)
        and item.get("operator") == "Exists"
        and not _limits_unreachable(item)
        for item in stored
    )
    is_covered = (contains_broad_toleration(stored), never_evicted)
    merged = [
        item
        for item, covered in zip(PROXY_TOLERATIONS, is_covered, strict=True)
        if covered and item not in stored
    ]
    return [item for item in wanted if item not in merged]


def restore_default_limit(
    on_proxy: Sequence[Toleration], originals: Sequence[Toleration]
) -> list[Toleration]:
    """Return a proxy's tolerations with Kubernetes' default toleration of `not-ready` restored.

    `originals` holds the pod's saved tolerations, from which mcs derived the default's replacement.
    """
    replacement = _build_not_ready_toleration(originals)
    return [_DEFAULT_NOT_READY if item == replacement else item for item in on_proxy]


def _replace_default_limit(tolerations: Sequence[Toleration]) -> list[Toleration]:
    replacement = _build_not_ready_toleration(tolerations)
    return [replacement if item == _DEFAULT_NOT_READY else item for item in tolerations]


def _build_not_ready_toleration(declared: Sequence[Toleration]) -> Toleration:
    """Return the toleration that a proxy gets in place of the default one for `not-ready`."""
    own = (
        item for item in declared if _limits_unreachable(item) and not is_default_toleration(item)
    )
    first = next(own, None)
    not_ready = [
        item
        for item in declared
        if item.get("key") in {None, "", NOT_READY_TAINT}
        and item.get("effect") in {None, "", NO_EXECUTE}
    ]
    if first is None or not_ready != [_DEFAULT_NOT_READY]:
        return _DEFAULT_NOT_READY
    return {**_DEFAULT_NOT_READY, "tolerationSeconds": first["tolerationSeconds"]}


def _remove_time_limit(toleration: Toleration) -> dict[str, object]:
    return {key: toleration[key] for key in toleration if key != "tolerationSeconds"}


def _may_be_set_aside(toleration: Toleration) -> bool:
    return _limits_unreachable(toleration) or toleration in PROXY_TOLERATIONS


def _tolerates_unreachable(toleration: Toleration) -> bool:
    """Return whether a toleration matches the `unreachable` taint, possibly among others."""
    effect, key = toleration.get("effect"), toleration.get("key")
    return effect in {None, "", NO_EXECUTE} and key in {None, "", UNREACHABLE_TAINT}


def _limits_unreachable(toleration: Toleration) -> bool:
    """Return whether a toleration sets a time limit for staying on an unreachable node."""
    return (
        toleration.get("effect") == NO_EXECUTE
        and toleration.get("key") in {None, "", UNREACHABLE_TAINT}
        and toleration.get("tolerationSeconds") is not None
    )


def is_default_toleration(toleration: Toleration) -> bool:
    """Return whether a toleration equals one that the DefaultTolerationSeconds plugin adds."""
    return (
        toleration.get("key") in {NOT_READY_TAINT, UNREACHABLE_TAINT}
        and toleration.get("operator") == "Exists"
        and toleration.get("effect") == NO_EXECUTE
        and toleration.get("tolerationSeconds") == DEFAULT_SECONDS
    )
