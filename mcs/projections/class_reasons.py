"""Stores why the pods of each equivalence class are waiting.

One deferral updates the reasons of all pods in a class. The reasons are stored once for the class,
so that folding such a deferral takes the same time for any number of pods.
"""

from __future__ import annotations

from collections import Counter

from mcs.projections.digest import TableDigest
from mcs.projections.equivalence import WaitingReasons


class ClassReasons:
    """The reasons why the pods of each equivalence class wait.

    A class is kept as long as the last deferral of at least one proxy refers to it.

    Attributes:
        by_class: The reasons, by `PodDeferred.equivalence_class`.
        class_by_uid: The class of each proxy whose last deferral names one.
    """

    def __init__(self) -> None:
        self.by_class: dict[str, WaitingReasons] = {}
        self.class_by_uid: dict[str, str] = {}
        self._pod_counts: Counter[str] = Counter()
        self._digest: TableDigest[str] = TableDigest()

    def record(self, class_id: str, reasons: WaitingReasons) -> None:
        """Set the reasons of a class."""
        if self.by_class.get(class_id) != reasons:
            self.by_class[class_id] = reasons
            self._digest.mark_changed(class_id)

    def assign(self, uid: str, class_id: str) -> None:
        """Move a proxy to a class, or remove it from its class if `class_id` is empty.

        The reasons of the previous class are dropped if that class has no proxies left.
        """
        previous = self.class_by_uid.pop(uid, "")
        if class_id:
            self.class_by_uid[uid] = class_id
            self._pod_counts[class_id] += 1
        if previous:
            self._pod_counts[previous] -= 1
            if not self._pod_counts[previous]:
                del self._pod_counts[previous], self.by_class[previous]
                self._digest.remove(previous)

    def digest(self) -> str:
        """Return the digest of all reasons, or "" if there are none, as in older logs."""
        digest = self._digest.compute(self.by_class.get)
        return digest if self.by_class else ""
