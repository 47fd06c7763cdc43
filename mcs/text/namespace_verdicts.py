"""The form of a verdict that a reader with access to only the pod's namespace may see."""

from __future__ import annotations

from typing import Final

from mcs.events.decisions import Excluded, Exclusion, Verdict

_REASONS_WITH_SAFE_DETAIL: Final = frozenset(
    {
        Exclusion.PINNED_ELSEWHERE,
        Exclusion.GROUP_ELSEWHERE,
        Exclusion.NO_SUCH_TARGET,
        Exclusion.NAMESPACE_NOT_ENABLED,
        Exclusion.MISSING_OBJECT,
        Exclusion.NO_RESULTS,
        Exclusion.MISSING_AT_HOME,
        Exclusion.CLAIM_ELSEWHERE,
        Exclusion.OBJECT_ELSEWHERE,
        Exclusion.NOT_A_TARGET,
        Exclusion.INVALID_POD,
        Exclusion.NO_NODES,
        Exclusion.TAINT,
        Exclusion.NODE_SELECTOR,
        Exclusion.POD_TOPOLOGY,
        Exclusion.REMOTE_REPLICA,
        Exclusion.TARGET_NOT_ALLOWED,
    }
)
"""The reasons whose detail is always about the pod itself, its namespace, or nodes."""


def restrict_verdict_to_namespace(verdict: Verdict) -> Verdict:
    """Return a verdict without any detail that comes from another namespace or another source.

    The detail of a reason that this module does not list is dropped.
    """
    if not isinstance(verdict, Excluded) or verdict.reason in _REASONS_WITH_SAFE_DETAIL:
        return verdict
    return Excluded(reason=verdict.reason, detail=_choose_detail(verdict))


def _choose_detail(verdict: Excluded) -> str:
    # The formats of details are stored in decisions, so they never change.
    subject, _, _ = verdict.detail.partition(": ")
    match verdict.reason, subject.split(" "):
        case Exclusion.BACKOFF, ["pool", *_]:
            # A node pool backs off for all namespaces. Its stored reason is the scheduling error of
            # whichever pod it failed for, and that error can name the pod.
            return f"{subject}: it recently failed to add a node"
        case Exclusion.SOURCE_NOT_ACCEPTED, ["namespace", name, "was" | "already", *_]:
            # The stored text says which other source uses a namespace with this name.
            return f"the name {name} is not available for a namespace there: use another name"
        case Exclusion.BACKOFF | Exclusion.SOURCE_NOT_ACCEPTED, _:
            # All other back-offs belong to this pod, or to its namespace in its own source.
            return verdict.detail
        case _:
            return ""
