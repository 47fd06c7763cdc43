"""The description of a pod group, as the event log stores it."""

from __future__ import annotations

from mcs.events.event import Count, EventPart, SinceSchema7, SinceSchema8


class Group(EventPart, frozen=True, kw_only=True):
    """A group of pods in one source and namespace that are placed together or not at all.

    Attributes:
        name: The name of the group.
        size: The number of pods that must be placed at once. Further pods follow one by one.
        spread: Whether the group may span clusters.
        owner: The workload that created this member, as `<kind>/<identity>`, or "" for a bare pod.
            It separates the runs of a group whose name is reused.
        conflict: If set, this member cannot share a node with a member that has the same value.
        inferred: Whether the agent derived the group from the pod's labels or owner. The size of
            such a group is 1.
        expected: The number of pods that the workload of an inferred group states, or 0.
        expected_requests: The requests of the expected pods, if they differ from this member's.
        parent: The UID of the remote pod that owns this member, and whose cluster it follows.
    """

    name: str
    size: Count
    spread: bool = False
    owner: SinceSchema7[str] = ""
    conflict: SinceSchema7[str] = ""
    inferred: SinceSchema8[bool] = False
    expected: SinceSchema8[Count] = 0
    expected_requests: SinceSchema8[dict[str, Count]] = {}
    parent: SinceSchema8[str] = ""

    @property
    def owner_kind(self) -> str:
        """The kind of the workload that created this member, or "" for a bare pod."""
        return self.owner.partition("/")[0]


class GangStart(EventPart, frozen=True, kw_only=True):
    """The set of placements with which a gang starts. Each of these placements has a copy.

    Attributes:
        id: The id of the first placement.
        size: The number of placements.
        at_ms: The log time of the decision.
        gated: Whether the target keeps all delegates gated until it has admitted each of them.
    """

    id: str
    size: Count
    at_ms: Count = 0
    gated: bool = False


class GangFailure(EventPart, frozen=True, kw_only=True):
    """The reason why all members of a gang are withdrawn.

    Attributes:
        problem: The member that cannot start, and the cause, as shown to the user.
        evicts: Whether the source must evict the pod, because it is too late to withdraw it.
    """

    problem: str
    evicts: bool = False
