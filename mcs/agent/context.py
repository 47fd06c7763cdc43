"""The clients, informers and state that the controllers of a leading agent share."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

from mcs.agent.fenced_cluster import LeaderOnlyWriteClient
from mcs.agent.holds.verifier import HoldVerifier
from mcs.agent.leader_election import LeaderElector
from mcs.agent.observer.namespace_preferences import NamespacePreferences
from mcs.agent.observer.observer import ClusterObserver
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.observer.storage import StorageReporter
from mcs.agent.off_switch import OffSwitch
from mcs.agent.sealed.exchanges import AgentExchanges
from mcs.agent.sealed.requests import SealedRequests
from mcs.log.agent_start import AgentStart
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.log.target_heartbeats import TargetHeartbeats
from mcs.names import Keys, parse_cluster_name
from mcs.ports import Clock, Cluster, EventLog, NodeServers, RequestReplyClient
from mcs.runtime.event_recorder import EventRecorder
from mcs.runtime.informers.namespaces import NamespaceInformer
from mcs.runtime.informers.nodes import NodeInformer
from mcs.runtime.informers.objects import ReferencedObjectInformer
from mcs.runtime.informers.pods import PodInformer
from mcs.runtime.informers.shared_watches import WatchSharingClient
from mcs.runtime.informers.storage import StorageInformer
from mcs.settings import SOURCE, TARGET, AgentSettings


class AgentContext:
    """The objects that controllers share during one epoch. None of them outlives the epoch.

    Controllers do not start the shared informers and log readers. The observer runs `pods`,
    `nodes`, `objects` and `storage`. The agent runs `recorder`, `namespaces`, `cluster_status`,
    `targets` and `placements`. To miss no event, a controller must subscribe before its first
    `await`. It must then wait for `synced` or `caught_up` before it acts on their content.

    Attributes:
        name: The name of this cluster.
        cluster: The API server. Once this process has lost the Lease, a write is not sent and
            raises `LeadershipLost`, which ends the epoch. Its informers share their watches.
        log_start: The positions from which every reader of the log starts.
        sealed: Encrypted requests to and from other agents.
        streams: Encrypted HTTP exchanges with other agents, such as `kubectl logs`.
        servers: Opens ports for virtual nodes and the gateway. None if API servers cannot reach
            this process.
        holds: The verified holds of this source's pods. `LocalWaitController` runs it.
        targets: The last heartbeat of each target. It is read only if the cluster is a source.
        placements: The placements in this cluster. None if the cluster is not a target.
    """

    def __init__(
        self,
        publisher: ObservationPublisher,
        settings: AgentSettings,
        *,
        cluster: Cluster,
        log: EventLog,
        requests: RequestReplyClient,
        sealed: SealedRequests,
        streams: AgentExchanges,
        servers: NodeServers | None,
        clock: Clock,
        lease: LeaderElector,
        log_start: AgentStart,
    ) -> None:
        self.name = settings.cluster
        self.keys = Keys(settings.domain)
        self.settings = settings
        self.cluster = WatchSharingClient(LeaderOnlyWriteClient(cluster, lease.is_leader))
        self.is_leader = lease.is_leader
        self.log = log
        self.log_start = log_start
        self.requests = requests
        self.sealed = sealed
        self.streams = streams
        self.servers = servers
        self.clock = clock
        self.publisher = publisher
        self.recorder = EventRecorder(self.cluster, clock)
        self.nodes = NodeInformer(self.cluster, self.keys, clock)
        self.holds = HoldVerifier(self.cluster, clock, self.keys)
        self.switch = OffSwitch(settings.lease.namespace, self.keys)
        self.namespaces = NamespaceInformer(self.cluster, clock, self.switch.on_namespace)
        self.pods = PodInformer(
            self.cluster,
            self.keys,
            clock,
            home=parse_cluster_name(self.name),
            virtual_nodes=self.nodes.virtual.keys(),
        )
        self.cluster_status = ClusterStatus(log, log_start)
        self.targets = TargetHeartbeats(log, log_start)
        is_target = TARGET in settings.roles
        self.placements = (
            PlacementLedger.for_target(log, self.name, log_start) if is_target else None
        )
        self.objects = ReferencedObjectInformer(self.cluster, clock, self.keys)
        self.storage = StorageInformer(self.name, self.cluster, clock, self.keys)
        self.observer = self._create_observer()

    def _create_observer(self) -> ClusterObserver:
        publisher, settings = self.publisher, self.settings
        return ClusterObserver(
            publisher,
            self.clock,
            self.keys,
            self.nodes,
            self.pods,
            cluster=self.cluster,
            cluster_status=self.cluster_status,
            source=SOURCE in settings.roles,
            relay=settings.relay,
            placements=self.placements,
            objects=self.objects if TARGET in settings.roles else None,
            storage=StorageReporter(
                publisher, self.storage, self.namespaces, self.keys, settings.roles
            ),
            pools=settings.pools,
            labels=settings.all_labels,
            preferences=NamespacePreferences(self.namespaces, self.recorder, self.keys),
            resync_every_s=settings.resync_every_s,
        )


Controller = Callable[[AgentContext], Coroutine[Any, Any, None]]
"""A task that the leader runs until it is cancelled. An exception from it ends the epoch."""
