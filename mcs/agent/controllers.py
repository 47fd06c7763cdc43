"""The controllers that a leading agent runs, depending on its roles as source and target.

Each controller subscribes to events before its first `await`. The observer starts the informers
after that, so no controller misses a change.
"""

from __future__ import annotations

from typing import Final

from mcs.agent.context import AgentContext, Controller
from mcs.agent.copies.messages import TOPIC
from mcs.agent.copies.namespace_access import NamespaceAccessController
from mcs.agent.copies.originals import CopyRequestHandler
from mcs.agent.copies.shared_services import TOPIC as SERVICES
from mcs.agent.copies.shared_services import ServiceCopyController, ServiceRequestHandler
from mcs.agent.executor.executor import PlacementExecutor
from mcs.agent.feedback.feedback import ProxyFeedbackController
from mcs.agent.feedback.gang_evictions import GangEvictor
from mcs.agent.feedback.group_events import GroupStateReporter
from mcs.agent.identity.issuer import TokenIssuer
from mcs.agent.identity.messages import TOKENS_TOPIC
from mcs.agent.local_wait.controller import LocalWaitController
from mcs.agent.peers.evictions import ProxyEvictor
from mcs.agent.peers.manifests import MANIFESTS_TOPIC, ManifestResponder
from mcs.agent.peers.pod_streams import PodStreamServer
from mcs.agent.peers.results import TaskResultResponder
from mcs.agent.peers.usage import PodMetricsResponder
from mcs.agent.reporters.delegate_events import DelegateEventReporter
from mcs.agent.reporters.karpenter import KarpenterReader
from mcs.agent.source_services.catalog import CatalogResponder
from mcs.agent.source_services.closed_services import ClosedServiceWarner
from mcs.agent.virtual_nodes.cluster_profiles import ClusterProfileController
from mcs.agent.virtual_nodes.controller import VirtualNodeController
from mcs.agent.virtual_nodes.kubelet_api import KubeletApi
from mcs.agent.virtual_nodes.kubelet_authorization import KubeletAuthorizer
from mcs.agent.virtual_nodes.kubelet_servers import KubeletServers
from mcs.agent.virtual_nodes.queue_quotas import QueueQuotaController
from mcs.agent.volumes.claim_responder import ClaimResponder
from mcs.agent.volumes.messages import CLAIMS_TOPIC
from mcs.agent.volumes.placeholders import PlaceholderController
from mcs.agent.volumes.reclaimer import VolumeReclaimer
from mcs.agent.webhook.identity import fetch_own_username
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.settings import SOURCE, TARGET


async def grant_namespace_access(context: AgentContext) -> None:
    """Grant this agent access to ConfigMaps and Secrets in the namespaces that opted in."""
    user = await fetch_own_username(context.cluster, context.clock)
    is_source = SOURCE in context.settings.roles
    await NamespaceAccessController(
        context.cluster, context.clock, user, context.keys, is_source=is_source
    ).run()


async def run_proxy_controllers(context: AgentContext) -> None:
    """Run the controllers that manage the proxies of this source.

    They bind, update, evict and release proxies. They also send targets the pod manifests, and the
    ConfigMaps, Secrets, Services and claims that the pods use.
    """
    feedback = ProxyFeedbackController(context)
    originals = CopyRequestHandler(context, feedback.ledger)
    local_wait = LocalWaitController(context, feedback)
    manifests = ManifestResponder(
        context,
        feedback.ledger,
        lambda pod, placement: feedback.unsent.admit_request(
            placement, may_send=local_wait.may_send_manifest(pod, placement)
        ),
    )
    services = ServiceRequestHandler(context, feedback.ledger, feedback.services, feedback.ready)
    tokens = TokenIssuer(context, feedback.ledger, feedback.ready)
    gangs = GangEvictor(context, feedback.ledger, feedback.ready)
    groups = GroupStateReporter(context, feedback.ledger, feedback.ready)
    warner = ClosedServiceWarner(context, feedback.ledger, feedback.ready)
    claims = ClaimResponder(context, feedback.ledger, feedback.ready)
    placeholders = PlaceholderController(context)
    feedback.subscribe(placeholders.on_ledger_changed)
    feedback.subscribe(warner.on_ledger_changed)
    feedback.subscribe(manifests.on_ledger_changed)
    feedback.subscribe(gangs.on_ledger_changed)
    feedback.subscribe(groups.on_ledger_changed)
    async with EndlessTaskGroup() as tasks:
        tasks.create_task(feedback.run())
        tasks.create_task(local_wait.run())
        tasks.create_task(ProxyEvictor(context).run())
        tasks.create_task(gangs.run())
        tasks.create_task(groups.run())
        tasks.create_task(warner.run())
        tasks.create_task(placeholders.run())
        tasks.create_task(context.sealed.answer(CLAIMS_TOPIC, claims.handle_request))
        tasks.create_task(context.sealed.answer(TOPIC, originals.handle_request))
        tasks.create_task(context.sealed.answer(TOKENS_TOPIC, tokens.handle_request))
        tasks.create_task(context.sealed.answer(MANIFESTS_TOPIC, manifests.handle_request))
        tasks.create_task(context.sealed.answer(SERVICES, services.handle_request))
        if context.settings.relay:
            tasks.create_task(CatalogResponder(context, feedback.ledger, feedback.ready).run())


async def run_virtual_node_controllers(context: AgentContext) -> None:
    """Run the controllers that maintain a virtual node and related objects for each target.

    They maintain a virtual node and a ClusterProfile for each target, and adjust Kueue quotas to
    the capacity of the targets. If API servers can reach this agent, they also serve the kubelet
    API for commands such as `kubectl logs`.
    """
    targets, endpoint_of = context.targets, None
    async with EndlessTaskGroup() as tasks:
        if context.servers is not None:
            authorization = KubeletAuthorizer(context.cluster, context.clock)
            api = KubeletApi(context, authorization, targets.format_last_seen)
            kubelets = KubeletServers(context.cluster, context.servers, api, context.clock)
            tasks.create_task(kubelets.run())
            endpoint_of = kubelets.ensure_endpoint
        node_controller = VirtualNodeController(context, targets, endpoint_of=endpoint_of)
        tasks.create_task(node_controller.run())
        tasks.create_task(QueueQuotaController(context, targets).run())
        tasks.create_task(ClusterProfileController(context, targets).run())


CONTROLLERS: Final[tuple[tuple[str, Controller], ...]] = (
    (TARGET, lambda context: PlacementExecutor(context).run()),
    (TARGET, lambda context: ServiceCopyController(context).run()),
    (TARGET, lambda context: DelegateEventReporter(context).run()),
    (TARGET, lambda context: KarpenterReader(context).run()),
    (TARGET, lambda context: TaskResultResponder(context).run()),
    (TARGET, lambda context: PodStreamServer(context).run()),
    (TARGET, lambda context: PodMetricsResponder(context).run()),
    (SOURCE, run_proxy_controllers),
    (SOURCE, lambda context: VolumeReclaimer(context).run()),
    (SOURCE, run_virtual_node_controllers),
)
"""All controllers, each paired with the cluster role that requires it."""
