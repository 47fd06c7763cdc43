"""A source cluster that shares its headless Services with a target."""

import asyncio

from mcs.agent.copies.shared_services import TOPIC, ServiceRequestHandler
from mcs.kubernetes.kinds import SERVICES
from mcs.runtime.informers.services import ServiceInformer
from tests.support.copying_clusters import Source
from tests.support.members import USER_POD

PEERS = {"job": "train"}
HEADLESS = {"clusterIP": "None", "selector": PEERS}


class Cluster(Source):
    """A source that shares its Services once it is `ready`."""

    def __init__(self, log, name="c1"):
        super().__init__(log, name)
        self.services = ServiceInformer(self.cluster, self.clock, lambda _: None)
        self.ready = asyncio.Event()
        self.ready.set()
        self.shared = ServiceRequestHandler(
            self.context(), self.ledger.ledger, self.services, self.ready
        )

    async def run(self):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(super().run())
            tasks.create_task(self.services.run())
            tasks.create_task(self.sealed.answer(TOPIC, self.shared.handle_request))

    async def serve(self, name="train", **spec):
        manifest = {"metadata": {"name": name}, "spec": HEADLESS | spec}
        await self.cluster.create(SERVICES, manifest, namespace="default")

    async def run_peer(self, name="a"):
        return await self.place(USER_POD["spec"], name=name, labels=PEERS)
