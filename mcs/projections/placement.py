"""A placement: one attempt to run a proxy's pod in one cluster.

stage    DECIDED → PENDING → STARTED → ENDED → GONE,  or DECIDED → REJECTED
intent   WANTED → WITHDRAWN_IF_UNSTARTED → WITHDRAWN → RELEASED
"""

from __future__ import annotations

from enum import IntEnum

import msgspec

from mcs.events.groups import GangFailure, GangStart
from mcs.events.observations import DelegateObserved, End, Phase, UnsentManifest
from mcs.kubernetes.status.delegate_start import was_interrupted
from mcs.projections.added_fields import mark_fields_always_hashed


class PlacementStage(IntEnum):
    """The lifecycle stage of a placement's delegate. The stage only moves forward.

    Attributes:
        DECIDED: The delegate has not been observed yet.
        PENDING: The delegate exists, but none of its containers has started.
        STARTED: A container is running or has run.
        ENDED: The delegate's phase is terminal.
        REJECTED: The target did not accept the delegate, so it never existed.
        GONE: The delegate no longer exists.
    """

    DECIDED = 0
    PENDING = 1
    STARTED = 2
    ENDED = 3
    REJECTED = 4
    GONE = 5

    @property
    def is_final(self) -> bool:
        """Whether the delegate does not exist and never will again."""
        return self >= REJECTED


# A module constant is several times faster to look up than a member of an enum class.
DECIDED, PENDING, STARTED, ENDED, REJECTED, GONE = PlacementStage


class PlacementDesiredState(IntEnum):
    """Whether a placement is wanted, withdrawn or released. The value only moves forward.

    Attributes:
        WANTED: The delegate should run.
        WITHDRAWN_IF_UNSTARTED: The delegate should be deleted, unless it has started.
        WITHDRAWN: The delegate should be deleted.
        RELEASED: The proxy was released, whether or not the delegate still exists.
    """

    WANTED = 0
    WITHDRAWN_IF_UNSTARTED = 1
    WITHDRAWN = 2
    RELEASED = 3


WANTED, WITHDRAWN_IF_UNSTARTED, WITHDRAWN, RELEASED = PlacementDesiredState


@mark_fields_always_hashed(
    "source target namespace name delegate digest node requests decided since_ms stage intent",
    "reason message grace_s seen started deleting end evicted orphaned",
)
class Placement(msgspec.Struct, kw_only=True, gc=False):
    """The decisions and observations about one placement.

    Attributes:
        digest: The digest of the user's pod, which the delegate should match.
        decided: The sequence of the decision, or 0 until that decision is read.
        since_ms: The log time since which the delegate cannot start. Only schedulers know it.
        reason: The reason of a withdrawal, a rejection or a release.
        message: The API server's message for a rejection or a delay.
        seen: The last observation of the delegate.
        started: Whether any observation showed that the delegate has started.
        deleting: Whether the delegate had a deletion timestamp.
        end: The way in which the delegate ended, once the stage is `GONE`.
        evicted: Whether the proxy was evicted.
        orphaned: Whether the target cluster was removed. Only schedulers know this.
        gang: The start of the pod's gang, if this placement is a part of it.
        gang_failure: The reason, if the placement was withdrawn together with its gang.
        uses_source_services: Whether the source has opened Services to the delegate.
        uses_source_identity: Whether the delegate gets tokens of its ServiceAccount in the source.
        preferred_node: The node that the target's kube-scheduler should prefer, if any.
        avoids: The nodes that the delegate must not use, because other pods have reserved them.
        unsent: The source's statement that the target lacks the manifest. Only schedulers know it.
        is_revoked: Whether the placement has ended because the target never got the manifest. The
            stage stays `DECIDED` until the target confirms that it has given up.
        claims: The names of the pod's claims for which the delegate mounts a guest claim.
        claim_uids: The UIDs of those claims in the source. Unknown UIDs are omitted.
    """

    id: str
    uid: str
    attempt: int
    source: str = ""
    target: str = ""
    namespace: str = ""
    name: str = ""
    delegate: str = ""
    digest: str = ""
    node: str = ""
    requests: dict[str, int] = {}
    decided: int = 0
    since_ms: int = 0
    stage: PlacementStage = PlacementStage.DECIDED
    intent: PlacementDesiredState = PlacementDesiredState.WANTED
    reason: str = ""
    message: str = ""
    grace_s: int | None = None
    seen: DelegateObserved | None = None
    started: bool = False
    deleting: bool = False
    end: End | None = None
    evicted: bool = False
    orphaned: bool = False
    gang: GangStart | None = None
    gang_failure: GangFailure | None = None
    uses_source_services: bool = False
    uses_source_identity: bool = False
    preferred_node: str = ""
    avoids: tuple[str, ...] = ()
    unsent: UnsentManifest | None = None
    is_revoked: bool = False
    claims: tuple[str, ...] = ()
    claim_uids: tuple[str, ...] = ()

    @property
    def runs_locally(self) -> bool:
        """Whether the pod runs locally as its own delegate, so that no second pod is created."""
        return bool(self.name) and (self.source, self.name) == (self.target, self.delegate)

    @property
    def is_bound_locally(self) -> bool:
        """Whether a local pod is bound to a real node, from which it cannot be moved."""
        return self.runs_locally and self.seen is not None and bool(self.seen.node)

    @property
    def current_node(self) -> str:
        """The node to which the delegate is bound, or else the node that was chosen for it."""
        return (self.seen.node if self.seen is not None else "") or self.node

    @property
    def is_immovable(self) -> bool:
        """Whether the pod can no longer be withdrawn to try another cluster."""
        return self.started or self.is_bound_locally

    @property
    def has_succeeded(self) -> bool:
        """Whether the delegate has ended with the phase Succeeded."""
        return self.phase is Phase.SUCCEEDED or self.end is End.SUCCEEDED

    @property
    def is_due_for_revocation(self) -> bool:
        """Whether the source has confirmed that the target will never get the pod's manifest."""
        return self.live and self.seen is None and self.unsent is not None and self.unsent.is_final

    @property
    def is_due_for_eviction(self) -> bool:
        """Whether the source must evict the pod, because its group runs only in part."""
        if self.gang_failure is None or not self.gang_failure.evicts:
            return False
        is_running = self.stage < ENDED and self.intent is WITHDRAWN_IF_UNSTARTED
        return is_running and not self.deleting

    @property
    def should_delegate_run(self) -> bool:
        """Whether the delegate should run.

        A conditional withdrawal has no effect on a delegate that has already started.
        """
        if self.intent is WITHDRAWN_IF_UNSTARTED:
            return self.started
        return self.intent is WANTED

    @property
    def live(self) -> bool:
        """Whether the delegate may exist or may still be created.

        A proxy has at most one live placement (invariant I1).
        """
        return self.stage < REJECTED and self.intent is not RELEASED and not self.is_revoked

    @property
    def holds_capacity(self) -> bool:
        """Whether the placement uses or reserves capacity in its target."""
        return self.decided > 0 and self.live and self.stage < ENDED

    @property
    def is_guest(self) -> bool:
        """Whether the delegate gives way to the pods of its target."""
        return self.seen is not None and self.seen.is_guest

    @property
    def is_displaced(self) -> bool:
        """Whether the target has removed a guest before that guest could finish.

        A guest that has vanished counts too, because it may have been preempted while mcs was down.
        """
        if self.seen is None or not (self.seen.is_guest and self.should_delegate_run):
            return False
        if not (self.deleting or self.stage is GONE):
            return False
        has_ended = self.phase.ended or self.end in {End.SUCCEEDED, End.FAILED}
        return not has_ended or was_interrupted(self.seen)

    @property
    def has_started_during_withdrawal(self) -> bool:
        """Whether the delegate started just as mcs deleted it to try another cluster.

        mcs deletes only delegates that appear not to have started. However, a kubelet reports a
        start with a delay.
        """
        if self.seen is None or self.runs_locally or self.intent is not WITHDRAWN_IF_UNSTARTED:
            return False
        return self.started and self.deleting and not was_interrupted(self.seen)

    @property
    def needs_proxy_eviction(self) -> bool:
        """Whether the proxy must be evicted, because its delegate was deleted from outside mcs."""
        deleted = self.end is End.DELETED if self.end else self.deleting and self.stage < ENDED
        # A guest that exits cleanly when it is preempted must not remain as a succeeded pod.
        deleted = deleted or (self.deleting and self.is_displaced)
        return deleted and self.should_delegate_run and not (self.evicted or self.runs_locally)

    @property
    def needs_proxy_release(self) -> bool:
        """Whether the proxy must be released, because its target cluster was removed.

        This stays true even if the target has joined again.
        """
        return self.orphaned and self.live

    @property
    def is_delegate_stuck(self) -> bool:
        """Whether the delegate currently cannot be created or started."""
        return self.stage <= PENDING and bool(self.problem) and self.live

    @property
    def is_rejected_by_kubelet(self) -> bool:
        """Whether a kubelet rejected the delegate before any container ran, as with `OutOfcpu`."""
        return self.phase.ended and not self.started and not self.deleting

    @property
    def ended_without_running(self) -> bool:
        """Whether the delegate is gone and never ran, so that the pod can be placed again."""
        if self.stage is REJECTED or self.end is End.NEVER_CREATED or self.is_revoked:
            return True
        withdrawn = self.intent is WITHDRAWN_IF_UNSTARTED and not self.started
        return self.stage is GONE and (withdrawn or self.is_rejected_by_kubelet)

    @property
    def problem(self) -> str:
        """The last observed reason why the delegate cannot be created or started."""
        if self.gang_failure is not None:
            return self.gang_failure.problem
        if self.seen is not None:
            return self.seen.problem
        if (self.unsent or self.is_revoked) and not self.message:
            # This text becomes part of decisions, so it must not be reworded.
            return "the agent of the cluster has not requested the pod"
        return "" if self.stage is REJECTED else self.message

    @property
    def blocker(self) -> str:
        """The reason why the existing delegate cannot be updated or deleted, if there is one."""
        return self.seen.blocker if self.seen is not None and self.live else ""

    @property
    def is_withdrawal_blocked(self) -> bool:
        """Whether a withdrawn remote delegate is still terminating long after its grace period."""
        is_overdue = self.deleting and bool(self.blocker)
        return is_overdue and not (self.should_delegate_run or self.runs_locally)

    @property
    def phase(self) -> Phase:
        """The delegate's last known phase."""
        return self.seen.phase if self.seen else Phase.PENDING
