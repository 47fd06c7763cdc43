"""Removes information about other tenants from verdicts, for users limited to one namespace."""

from __future__ import annotations

from typing import Final

from mcs.events.decisions import Excluded, Exclusion, Verdict

_REASONS_WITH_SAFE_DETAIL: Final = frozenset(
    {
        Exclusion.AGENT_STOPPED,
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
        Exclusion.NODE_AFFINITY,
        Exclusion.VOLUME_ELSEWHERE,
        Exclusion.VOLUME_PENDING,
        Exclusion.VOLUME_UNAVAILABLE,
        Exclusion.STORAGE_NOT_ALLOWED,
        Exclusion.STORAGE_NOT_OFFERED,
        Exclusion.STORAGE_LIMIT,
    }
)
"""The exclusion reasons whose detail text is safe to show, because it names no other tenant."""


def restrict_verdict_to_namespace(verdict: Verdict) -> Verdict:
    """Return a verdict without any detail that comes from another namespace or another source.

    To be safe, the detail text is removed for every exclusion reason that this module does not
    list.
    """
    if not isinstance(verdict, Excluded) or verdict.reason in _REASONS_WITH_SAFE_DETAIL:
        return verdict
    return Excluded(reason=verdict.reason, detail=_choose_detail(verdict))


def _choose_detail(verdict: Excluded) -> str:
    # It is safe to parse the detail text here. The text is stored in the scheduler's decisions in
    # the event log, so its format never changes.
    subject, _, _ = verdict.detail.partition(": ")
    match verdict.reason, subject.split(" "):
        case Exclusion.BACKOFF, ["pool", *_]:
            # The detail of a node pool's back-off quotes the scheduling error of the pod for which
            # the scale-up failed. That pod can belong to another tenant, so replace the error with
            # a generic text.
            return f"{subject}: it recently failed to add a node"
        case Exclusion.SOURCE_NOT_ACCEPTED, ["namespace", name, "was" | "already", *_]:
            # The original detail names the other source cluster that uses a namespace with this
            # name. Replace the detail with a text that does not reveal that cluster.
            return f"the name {name} is not available for a namespace there: use another name"
        case Exclusion.BACKOFF | Exclusion.SOURCE_NOT_ACCEPTED, _:
            # The two cases above handle the details that can mention another tenant. Any remaining
            # detail is about the user's own pod or namespace, so return it unchanged.
            return verdict.detail
        case _:
            return ""
