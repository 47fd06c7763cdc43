"""Settings of the agent and scheduler processes, as frozen structs that the command line fills.

The suffix of a field's name gives its unit. Placement rules are not settings. They belong to the
policy, which is recorded in the log (see `mcs.events.decisions`). What users can set is listed in
`docs/reference/settings.md`.
"""

from __future__ import annotations

from typing import Final

import msgspec

import mcs
from mcs.events.decisions import Policy
from mcs.events.node_pools import NodePoolObserved
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.names import DEFAULT_DOMAIN

SOURCE: Final = "source"
TARGET: Final = "target"
RELAY: Final = "relay"
DEFAULT_CLUSTER_DOMAIN: Final = "cluster.local"


class LeaseSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Settings for leader election among the agents of one cluster.

    The durations are the defaults of client-go. A leader that cannot renew the Lease stops after
    `renew_s`, before another agent can take the Lease after `duration_s`.
    """

    name: str = "mcs-agent"
    namespace: str = "mcs-system"
    duration_s: int = 15
    renew_s: float = 10.0
    retry_s: float = 2.0


class AgentSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Settings of one agent process.

    Attributes:
        cluster: The name of the agent's cluster.
        roles: Whether the cluster is a source, a target or both.
        domain: The prefix of the annotations and labels of mcs.
        lease: The settings for leader election.
        labels: The labels by which pods can select the cluster, in addition to its name.
        joined_networks: Name patterns of the targets whose pod IPs are reachable from this cluster.
        relay: Whether `mcs relay` runs in the agent's namespace.
        cluster_domain: The DNS domain of this cluster's Services.
        search_domains: The DNS search domains that pods inherit from this cluster's nodes.
        stand_in_image: The container image of stand-in pods, or "" to create no stand-ins.
        node_certificate_signer: The signer of the virtual nodes' certificate, or "" for the signer
            of the cluster's platform.
        token_renewal_s: The longest interval between renewals of a delegate's tokens.
        pools: The node pools that can scale up. Their node counts are not set.
        reservable_percent: The share of this cluster's nodes that waiting pods may reserve.
        falls_back: Whether waiting pods may run in this cluster while no scheduler is active.
        heartbeat_s: The interval between heartbeats. By default, a cluster is considered lost after
            40 s, so seven heartbeats may be missing.
        resync_every_s: The minimum interval between full resyncs, which publish all pods again.
        backlog_bytes: The size of the buffer for observations while NATS is unreachable.
        leave_s: The time allowed for appending the last events at shutdown. The kubelet's grace
            period is 30 s.
        retry_s: The initial delay before a failed agent restarts.
        retry_max_s: The maximum delay before a failed agent restarts.
        build: The version and commit of mcs that the agent records in the log. The default has no
            commit, so that simulations write the same log at every commit.
    """

    cluster: str
    roles: tuple[str, ...] = (SOURCE, TARGET)
    domain: str = DEFAULT_DOMAIN
    lease: LeaseSettings = LeaseSettings()
    labels: dict[str, str] = {}
    joined_networks: tuple[str, ...] = ()
    relay: bool = False
    cluster_domain: str = DEFAULT_CLUSTER_DOMAIN
    search_domains: tuple[str, ...] = ()
    stand_in_image: str = ""
    node_certificate_signer: str = ""
    token_renewal_s: float = 1800.0
    pools: tuple[NodePoolObserved, ...] = ()
    reservable_percent: int = 100
    falls_back: bool = True
    heartbeat_s: float = 5.0
    resync_every_s: float = 10.0
    backlog_bytes: int = 64 * 1024 * 1024
    leave_s: float = 3.0
    retry_s: float = 1.0
    retry_max_s: float = 30.0
    build: str = mcs.__version__

    @property
    def all_labels(self) -> dict[str, str]:
        """The labels of the cluster, including the label that holds its name."""
        return {**self.labels, CLUSTER_NAME_LABEL: self.cluster}


class RelaySettings(msgspec.Struct, frozen=True, kw_only=True):
    """Settings of one relay process.

    Attributes:
        cluster: The name of the relay's cluster.
        roles: Whether the cluster is a source, a target or both.
        domain: The prefix of the annotations and labels of mcs.
        namespace: The namespace in which the agent and the relay run.
        drain_s: How long a stopping relay waits for open connections to end, unless its pod was
            deleted with a longer grace period.
        cluster_dns: The IP addresses of the DNS servers that resolve all names except those of open
            Services.
    """

    cluster: str
    roles: tuple[str, ...] = (SOURCE, TARGET)
    domain: str = DEFAULT_DOMAIN
    namespace: str = "mcs-system"
    drain_s: float = 25.0
    cluster_dns: tuple[str, ...] = ()


class SchedulerSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Settings of one scheduler process.

    Attributes:
        policy: The scheduling policy that this scheduler activates when it becomes active. None
            means `DEFAULT_POLICY` with `inherits_fair_sharing`.
        inherits_fair_sharing: Whether to ignore `policy.fair_sharing` and keep the value in the
            log. Fair sharing is then on if the log has no policy yet.
        silence_s: A standby takes over after this long without a decision or a busy signal.
        mark_s: The maximum interval between two appends of the active scheduler.
        rest_s: The same interval while only heartbeats arrive. The policy's `max_gap_s` caps it.
        slice_messages: The maximum number of messages folded between two cycles (about 50 ms).
        compare_s: The interval between checks that the log has lost no messages. A check takes six
            small requests.
        resync_ask_s: The minimum interval between resync requests for the same channel.
        retry_s: The delay before an append that got no response is retried.
        snapshot_every_s: The interval between snapshots. 0 disables snapshots.
        snapshot_messages: The number of messages after which a snapshot is taken early.
        snapshots_kept: The number of recent snapshots to keep. One may be damaged, and another may
            be newer than a log that lost its last messages.
        keep_s: Events are retained for this long, and then until the next compaction.
        log_limit_bytes: The size limit of the log, or 0 for no limit. Above 80 % of the limit,
            events are retained for less than `keep_s`.
        trim_every_s: The interval between checks whether the log can be trimmed.
        hold_schema: The event schema to activate instead of the newest one, or 0 for the newest.
        build: The version and commit of mcs that the scheduler records in the log and in snapshots.
            The default has no commit, so that simulations write the same log at every commit.
    """

    policy: Policy | None = None
    inherits_fair_sharing: bool = False
    silence_s: float = 2.0
    mark_s: float = 1.0
    rest_s: float = 5.0
    slice_messages: int = 512
    compare_s: float = 5.0
    resync_ask_s: float = 30.0
    retry_s: float = 0.5
    snapshot_every_s: float = 300.0
    snapshot_messages: int = 100_000
    snapshots_kept: int = 3
    keep_s: float = 2 * 86_400.0
    log_limit_bytes: int = 0
    trim_every_s: float = 300.0
    hold_schema: int = 0
    build: str = mcs.__version__
