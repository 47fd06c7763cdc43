"""The projections side by side, as one event may change several of them."""

from __future__ import annotations

from typing import Final

from mcs.events.decisions import Policy
from mcs.events.event import LogPosition
from mcs.projections.backlog import Backlog
from mcs.projections.backoff import PoolKey, Rests, TargetKey
from mcs.projections.compaction import Compaction
from mcs.projections.history import History
from mcs.projections.inventory import Inventory
from mcs.projections.ledger import Ledger
from mcs.projections.membership import Membership
from mcs.projections.objects import Objects

HOMES: Final = 3
"""The schema that added pods which run in their own cluster themselves."""

GROWTH: Final = 4
"""The schema that added nodes which may still come."""

PRIORITIES: Final = 5
"""The schema that added what pods and their classes are worth."""


class Tables:
    """What the folds of events read and change."""

    def __init__(self) -> None:
        self.membership = Membership()
        self.inventory = Inventory()
        self.objects = Objects()
        self.rests = Rests()
        self.ledger = Ledger()
        self.backlog = Backlog(self.ledger)
        self.history = History()
        self.policy = Policy()
        self.rules = 0
        self.schema = 0  # what agents may write, as activated
        self.outdated = False  # the active scheduler does not know all events before its claim
        self.term = 0
        self.claim = ""  # id of the active scheduler's claim
        self.now_ns = 0  # time of the last observation, in whole milliseconds
        self.elapsed_ms = 0  # log time
        self.compaction = Compaction()
        self.observed = LogPosition()  # sequence, and running digest, of OBSERVATIONS
        self.decided = LogPosition()  # the last message of DECISIONS

    def rest(self, key: TargetKey | PoolKey, reason: str) -> None:
        """Let a place rest that did not take a pod, by which time that one has left itself."""
        first_ms = (self.policy.stuck_after_s + self.policy.backoff_s) * 1000
        longest_ms = max(first_ms, self.policy.backoff_max_s * 1000)
        self.rests.begin(key, reason, self.elapsed_ms, (first_ms, longest_ms))

    def outdates(self, schema: int) -> bool:
        """Whether a scheduler of this schema does not know all events so far."""
        if schema < HOMES:
            return self.outdated or self.schema >= HOMES
        lacks = any(schema < each <= self.schema for each in (GROWTH, PRIORITIES))
        return lacks or (self.outdated and schema == self.schema)
