"""A container that holds all projections together, because one event can change several."""

from __future__ import annotations

from typing import Final

from mcs.events.decisions import NodesReserved, Policy
from mcs.events.event import LogPosition
from mcs.events.features import SCHEMAS_WITH_NEW_STATE, SchemaFeatures, get_features
from mcs.projections.backlog import ProxyTable
from mcs.projections.backoff import BackoffTable, NodePoolBackoffKey, TargetBackoffKey
from mcs.projections.compaction import CompactionProgress
from mcs.projections.group_records import GroupRecords
from mcs.projections.inventory import Inventory
from mcs.projections.ledger import Ledger
from mcs.projections.lifetimes import PodLifetimes
from mcs.projections.membership import Membership
from mcs.projections.objects import ReferencedObjects
from mcs.projections.proxy import Backoff
from mcs.projections.run_history import RunHistory
from mcs.projections.team_usage import TeamUsage

_SILENT_AFTER_MS: Final = 12_000
"""Two heartbeat intervals and a margin, which is 30% of the default `Policy.lost_after_s`."""


class ProjectionTables:
    """All projections and single values of the state, which folding an event reads and changes.

    Attributes:
        rests: The back-offs of targets and node pools. Snapshots store them under this name.
        failed_gangs: The back-offs of gangs that started in part, by group and then by cluster.
        node_reservations: The current reservation of each pod that has reserved nodes, by UID.
        exempted_ms: The log time of each source's last reservation with `is_exempt`.
        exempted_uids: The pods for which each source made that reservation.
        team_usage: A cache, which `read_team_usage` brings up to date.
        rules: The activated version of the rules.
        schema: The activated schema version, which agents may write.
        outdated: Whether the active scheduler is too old to understand all events before its claim.
        claim: The id of the active scheduler's claim.
        scheduler_build: The build of the active scheduler, or "" before schema 21.
        now_ns: The time of the last observation, rounded down to milliseconds.
        elapsed_ms: The current log time.
        last_cycle_ms: The log time of the last cycle, from which periodic reviews continue.
        observed: The last sequence of OBSERVATIONS, and the running digest of that stream.
        decided: The last message of DECISIONS.
    """

    def __init__(self) -> None:
        self.membership = Membership()
        self.inventory = Inventory()
        self.objects = ReferencedObjects()
        self.rests = BackoffTable()
        self.failed_gangs: dict[str, dict[str, Backoff]] = {}
        self.node_reservations: dict[str, NodesReserved] = {}
        self.exempted_ms: dict[str, int] = {}
        self.exempted_uids: dict[str, list[str]] = {}
        self.ledger = Ledger()
        self.backlog = ProxyTable(self.ledger)
        self.groups = GroupRecords(self.backlog.queue.runs)
        self.history = RunHistory()
        self.team_usage = TeamUsage()
        self.lifetimes = PodLifetimes()
        self.policy = Policy()
        self.rules = 0
        self.schema = 0
        self.outdated = False
        self.term = 0
        self.claim = ""
        self.scheduler_build = ""
        self.now_ns = 0
        self.elapsed_ms = 0
        self.last_cycle_ms = 0
        self.compaction = CompactionProgress()
        self.observed = LogPosition()
        self.decided = LogPosition()

    @property
    def features(self) -> SchemaFeatures:
        """The switches of the activated schema version."""
        return get_features(self.schema)

    def is_silent(self, cluster: str) -> bool:
        """Return whether a cluster's agent has stopped or has missed heartbeats."""
        member = self.membership.members.get(cluster)
        if member is None or not self.features.failover:
            return False
        # An operator who expects longer gaps between heartbeats raises `lost_after_s`.
        lost_ms = self.policy.lost_after_s * 1000
        limit_ms = min(max(_SILENT_AFTER_MS, lost_ms * 3 // 10), lost_ms)
        return member.left or self.elapsed_ms - member.last_seen_ms > limit_ms

    def back_off(self, key: TargetBackoffKey | NodePoolBackoffKey, reason: str) -> None:
        """Back off a target or node pool that failed to start a pod."""
        # The scheduler withdraws a pod that has not started after `stuck_after_s`. If the back-off
        # had expired by then, the pod could be placed on the same target or node pool again. The
        # first back-off therefore lasts `backoff_s` longer than `stuck_after_s`.
        first_ms = (self.policy.stuck_after_s + self.policy.backoff_s) * 1000
        longest_ms = max(first_ms, self.policy.backoff_max_s * 1000)
        self.rests.begin(key, reason, self.elapsed_ms, (first_ms, longest_ms))

    def is_schema_outdated(self, schema: int) -> bool:
        """Return whether the log has events that a scheduler of this schema cannot understand."""
        if not get_features(schema).local_pods:
            return self.outdated or self.features.local_pods
        lacks = any(schema < each <= self.schema for each in SCHEMAS_WITH_NEW_STATE)
        return lacks or (self.outdated and schema == self.schema)
