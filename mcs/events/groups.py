"""The description of a pod group, as the event log stores it."""

from __future__ import annotations

from mcs.events.event import Count, EventPart, SinceSchema7


class Group(EventPart, frozen=True, kw_only=True):
    """A group of pods in one source and namespace that are placed together or not at all.

    Attributes:
        name: The name of the group.
        size: The number of pods that must be placed at once. Further pods follow one by one.
        spread: Whether the group may span clusters.
        owner: The workload that created this member, as `<kind>/<identity>`, or "" for a bare pod.
            It separates the runs of a group whose name is reused.
    """

    name: str
    size: Count
    spread: bool = False
    owner: SinceSchema7[str] = ""

    @property
    def owner_kind(self) -> str:
        """The kind of the workload that created this member, or "" for a bare pod."""
        return self.owner.partition("/")[0]
