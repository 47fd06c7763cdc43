"""An in-memory federation for tests of pods that wait in their source cluster."""

import asyncio

import msgspec

from mcs.events.decisions import Policy
from mcs.kubernetes.kinds import NODES, PODS
from mcs.kubernetes.nodes.virtual_nodes import build_binding
from mcs.kubernetes.pod_state import PodState, get_pod_state
from mcs.ports import Patch
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SOURCE, TARGET, SchedulerSettings
from mcs.testing.kubelet import Kubelet, PodStartFailure
from mcs.testing.webhook import build_proxy_mutator
from tests.support import agent_federation
from tests.support.members import KEYS
from tools.polling import eventually

GANG = {KEYS.group_annotation: "g", KEYS.group_size_annotation: "2"}


class Federation(agent_federation.Federation):
    """A federation whose source has no kube-scheduler, so that a test decides about bindings."""

    def __init__(self, policy=None, **settings):
        super().__init__()
        self.policy, self.settings = policy or Policy(), settings
        self.source.mutators = [build_proxy_mutator(KEYS, home="c1")]

    def agent(self, cluster, *roles):
        agent = super().agent(cluster, *((SOURCE, TARGET) if cluster is self.source else roles))
        # These tests wait for many seconds, which frequent heartbeats would make expensive.
        agent.settings = msgspec.structs.replace(agent.settings, heartbeat_s=5.0, **self.settings)
        return agent

    def _scheduler(self):
        connection, settings = self.broker.connect(), SchedulerSettings(policy=self.policy)
        return Scheduler(
            connection, connection, self.clock, settings, draw_id=lambda: next(self.ids)
        )

    async def create(self, cpu="6", annotations=None, metadata=None, **spec):
        annotations = {KEYS.elect_annotation: "", **(annotations or {})}
        metadata = {"name": "a", "annotations": annotations, **(metadata or {})}
        container = {"name": "main", "image": "busybox", "resources": {"requests": {"cpu": cpu}}}
        manifest = {"metadata": metadata, "spec": {"containers": [container], **spec}}
        await self.source.create(PODS, manifest, namespace="default")

    async def wait_for(self, check, timeout_s=120):
        async def holds():
            pod = await self.proxy()
            return check(pod) and pod

        return await eventually(holds, timeout_s=timeout_s)

    async def wait_until_ungated(self):
        return await self.wait_for(lambda pod: get_pod_state(pod, KEYS) is PodState.WAITING)

    async def kill_scheduler(self):
        await asyncio.sleep(5)
        await self.kill("scheduler")

    async def grow_target(self):
        status = {"status": {"allocatable": {"cpu": "8"}}}
        await self.target.patch(NODES, "n1", status, subresource="status", type=Patch.STRATEGIC)

    async def bind_locally(self):
        binding = build_binding(await self.proxy(), "local")
        await self.source.create(
            PODS, binding, namespace="default", name="a", subresource="binding"
        )

    async def reject_all_delegates(self):
        await self.kill("kubelet")
        kubelet = Kubelet(self.target, self.clock, {"n1"})
        kubelet.trouble = PodStartFailure.FORBIDDEN
        self.tasks["kubelet"] = asyncio.create_task(kubelet.run())
