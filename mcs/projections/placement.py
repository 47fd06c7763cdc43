"""A placement: one attempt to run a proxy's pod in one cluster.

stage    DECIDED → PENDING → STARTED → ENDED → GONE,  or DECIDED → REJECTED
intent   WANTED → WITHDRAWN_IF_UNSTARTED → WITHDRAWN → RELEASED
"""

from __future__ import annotations

from enum import IntEnum

import msgspec

from mcs.events.observations import DelegateObserved, End, Phase
from mcs.projections.added_fields import always_hashed


class Stage(IntEnum):
    """What is known of a placement's delegate; never goes back."""

    DECIDED = 0  # nothing yet
    PENDING = 1  # it exists, and no container of it has started
    STARTED = 2  # a container of it runs, or ran
    ENDED = 3  # its phase is terminal
    REJECTED = 4  # the target did not accept it: it never existed
    GONE = 5  # it does not exist any more

    @property
    def over(self) -> bool:
        """Whether no delegate exists, nor will."""
        return self >= REJECTED


DECIDED, PENDING, STARTED, ENDED, REJECTED, GONE = Stage
"""The members by themselves: a lookup in their class costs several times as much."""


class Intent(IntEnum):
    """What the scheduler wants of a placement; never goes back."""

    WANTED = 0
    WITHDRAWN_IF_UNSTARTED = 1
    WITHDRAWN = 2
    RELEASED = 3  # given up: the proxy is released, whether the delegate still exists or not


WANTED, WITHDRAWN_IF_UNSTARTED, WITHDRAWN, RELEASED = Intent


@always_hashed(
    "source target namespace name delegate digest node requests decided since_ms stage intent",
    "reason message grace_s seen started deleting end evicted orphaned",
)
class Placement(msgspec.Struct, kw_only=True, gc=False):
    """What was decided and observed of one placement.

    ``digest`` is that of the user's pod which the delegate should equal; ``decided`` is the
    sequence of the decision, 0 until that is read; ``since_ms`` is the log time since which the
    delegate cannot start. Only schedulers know the log time. ``seen`` is the delegate as last
    observed, ``started`` whether any observation of it said so.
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
    stage: Stage = Stage.DECIDED
    intent: Intent = Intent.WANTED
    reason: str = ""  # of a withdrawal, a rejection or a release
    message: str = ""  # the API server's, with a rejection or a delay
    grace_s: int | None = None
    seen: DelegateObserved | None = None
    started: bool = False
    deleting: bool = False  # the delegate had a deletionTimestamp
    end: End | None = None  # with stage GONE
    evicted: bool = False  # its proxy was evicted
    orphaned: bool = False  # its target was removed (schedulers only)

    @property
    def in_place(self) -> bool:
        """Whether the pod itself runs, in its own cluster: it is its own delegate."""
        return bool(self.name) and (self.source, self.name) == (self.target, self.delegate)

    @property
    def wanted(self) -> bool:
        """Whether the delegate should run. A withdrawal only if it has not started has no effect
        on a delegate that has.
        """
        if self.intent is WITHDRAWN_IF_UNSTARTED:
            return self.started
        return self.intent is WANTED

    @property
    def live(self) -> bool:
        """Whether a delegate may exist or be created (invariant I1 counts these)."""
        return self.stage < REJECTED and self.intent is not RELEASED

    @property
    def holds(self) -> bool:
        """Whether it has capacity, or will."""
        return self.decided > 0 and self.live and self.stage < ENDED

    @property
    def evictable(self) -> bool:
        """Whether something else deleted the delegate before its end, so its proxy must go too."""
        deleted = self.end is End.DELETED if self.end else self.deleting and self.stage < ENDED
        return deleted and self.wanted and not (self.evicted or self.in_place)

    @property
    def releasable(self) -> bool:
        """Whether it must be released because its target was removed, even if that joined again."""
        return self.orphaned and self.live

    @property
    def stuck(self) -> bool:
        """Whether the delegate cannot be created or start, at least for now."""
        return self.stage <= PENDING and self.intent is not RELEASED and bool(self.problem)

    @property
    def refused(self) -> bool:
        """Whether a kubelet ended the delegate before any container ran (``OutOfcpu``)."""
        return self.phase.ended and not self.started and not self.deleting

    @property
    def problem(self) -> str:
        """Why the delegate cannot be created or start, as last observed."""
        if self.seen is not None:
            return self.seen.problem
        return "" if self.stage is REJECTED else self.message

    @property
    def phase(self) -> Phase:
        """The delegate's last known phase."""
        return self.seen.phase if self.seen else Phase.PENDING
