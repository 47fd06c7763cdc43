"""What an agent's controllers share while it leads its cluster."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

from mcs.agent.fenced_cluster import FencedCluster
from mcs.agent.leader_election import LeaderElector
from mcs.agent.observer.namespace_preferences import NamespacePreferences
from mcs.agent.observer.observer import Observer
from mcs.agent.observer.publisher import Publisher
from mcs.agent.sealed.requests import SealedRequests
from mcs.agent.sealed.streams import SealedStreams
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.names import Keys, cluster_name
from mcs.ports import Clock, Cluster, EventLog, NodeServers, Requests
from mcs.runtime.event_recorder import EventRecorder
from mcs.runtime.informers.namespaces import NamespaceInformer
from mcs.runtime.informers.nodes import NodeInformer
from mcs.runtime.informers.objects import ObjectInformer
from mcs.runtime.informers.pods import PodInformer
from mcs.settings import SOURCE, TARGET, AgentSettings


class AgentContext:
    """One epoch of one cluster's agent; everything in it ends with the epoch.

    ``name`` is the cluster's, ``cluster`` its API server: a write there ends the epoch, and is not
    sent, if this process leads no more. ``placements`` are those in this cluster; None without the
    role target. The observer runs ``pods``, ``nodes`` and ``objects``, the agent ``recorder``,
    ``namespaces``, ``cluster_status`` and ``placements``: subscribe before the first ``await``, and
    wait for ``synced`` and ``caught_up``.
    """

    def __init__(
        self,
        publisher: Publisher,
        settings: AgentSettings,
        *,
        cluster: Cluster,
        log: EventLog,
        requests: Requests,
        sealed: SealedRequests,
        streams: SealedStreams,
        servers: NodeServers | None,
        clock: Clock,
        lease: LeaderElector,
    ) -> None:
        self.name = settings.cluster
        self.keys = Keys(settings.domain)
        self.settings = settings
        self.cluster = FencedCluster(cluster, lease.is_leader)
        self.log = log
        self.requests = requests
        self.sealed = sealed
        self.streams = streams
        self.servers = servers
        self.clock = clock
        self.publisher = publisher
        self.recorder = EventRecorder(self.cluster, clock)
        self.nodes = NodeInformer(self.cluster, self.keys, clock)
        self.namespaces = NamespaceInformer(self.cluster, clock)
        self.pods = PodInformer(
            self.cluster,
            self.keys,
            clock,
            home=cluster_name(self.name),
            virtual_nodes=self.nodes.virtual.keys(),
        )
        self.cluster_status = ClusterStatus(log)
        is_target = TARGET in settings.roles
        self.placements = PlacementLedger.of_target(log, self.name) if is_target else None
        self.objects = ObjectInformer(self.cluster, clock)
        self.observer = Observer(
            publisher,
            clock,
            self.keys,
            self.nodes,
            self.pods,
            cluster=self.cluster,
            cluster_status=self.cluster_status,
            source=SOURCE in settings.roles,
            placements=self.placements,
            objects=self.objects if is_target else None,
            pools=settings.pools,
            labels=settings.all_labels,
            preferences=NamespacePreferences(self.namespaces, self.recorder, self.keys),
            resync_every_s=settings.resync_every_s,
        )


Controller = Callable[[AgentContext], Coroutine[Any, Any, None]]
"""A task of an agent that leads: runs until cancelled. What it raises ends the epoch."""
