"""The writes of both agents come to rest although the platform adds to every object."""

import asyncio
from collections import Counter

import pytest

from mcs.agent.agent import Agent
from mcs.agent.controllers import CONTROLLERS
from mcs.agent.copies.namespace_access import NamespaceAccessController
from mcs.kubernetes.kinds import CONFIG_MAPS, NAMESPACES, PODS, SECRETS, SERVICE_ACCOUNTS
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import AgentSettings, SchedulerSettings
from mcs.testing.sealing import PlainSealing
from mcs.testing.virtual_time import VirtualClock
from tests.support import agent_federation
from tests.support.members import KEYS
from tests.support.platform_additions import add_to_object
from tests.support.service_objects import create_service, open_namespace
from tests.support.source_services import AllocatingCluster

pytestmark = pytest.mark.virtual_time


class PlatformFederation(agent_federation.Federation):
    """A source and a target with relays, whose admission changes every write."""

    def __init__(self):
        super().__init__()
        self.target = AllocatingCluster("c2", self.clock)
        self.writes = Counter()
        for cluster in self.source, self.target:
            cluster.validators.append(self._admit)

    def agent(self, cluster, role):
        access = NamespaceAccessController(
            cluster, self.clock, "agent", KEYS, is_source=cluster is self.source
        )
        controllers = [(role, lambda _: access.run()), *CONTROLLERS]
        connection = self.broker.connect()
        options = {"relay": True, "stand_in_image": "mcs"}
        return Agent(
            AgentSettings(cluster=cluster.name, roles=(role,), **options),
            cluster=cluster,
            log=connection,
            requests=connection,
            sealing=PlainSealing(cluster.name),
            clock=self.clock,
            draw_id=lambda: next(self.ids),
            controllers=controllers,
        )

    def _scheduler(self):
        connection, settings = self.broker.connect(), SchedulerSettings()
        return Scheduler(
            connection, connection, self.clock, settings, draw_id=lambda: next(self.ids)
        )

    def _admit(self, request):
        self.writes[request.verb, request.kind.name, request.namespace] += 1
        is_new = request.verb == "create" and not request.subresource
        if is_new or (request.verb == "patch" and request.kind is not PODS):
            changed = add_to_object(request.kind.name, request.body)
            # The API server keeps a reference to the metadata, so change that dict in place.
            request.body["metadata"].update(changed.pop("metadata"))
            request.body.update(changed)

    async def list_writes_at_rest(self, after_s):
        await asyncio.sleep(after_s)
        self.writes.clear()
        # The slowest loop is the search for unused copies, which runs every five minutes.
        await asyncio.sleep(320)
        return {key: count for key, count in self.writes.items() if key[:2] != ("patch", "Lease")}


async def create_workload(source):
    """Create a pod with a lent account, copies, a stand-in, aliases and a DelegateSet."""
    await open_namespace(source, value="all")
    await create_service(source, "kubernetes", selector=None)
    for kind, name in (SECRETS, "proxy"), (SECRETS, "mirror"), (CONFIG_MAPS, "ca"):
        manifest = {"metadata": {"name": name}, "data": {"url": "YQ=="}}
        await source.create(kind, manifest, namespace="default")
    await source.create(SERVICE_ACCOUNTS, {"metadata": {"name": "default"}}, namespace="default")
    root = {"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": "PEM"}}
    await source.create(CONFIG_MAPS, root, namespace="default")
    # Only the target adds to the Services, so that a copy differs from its original.
    validators = source.validators.copy()
    source.validators.clear()
    for name, address in ("web", "10.0.0.1"), ("db", "10.0.0.2"), ("peers", "None"):
        await create_service(source, name, clusterIP=address)
    source.validators += validators
    await asyncio.sleep(2)
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u"}
    metadata = {
        "name": "a",
        "labels": {"app": "web"},
        "annotations": {KEYS.elect_annotation: ""},
        "ownerReferences": [owner | {"controller": True}],
    }
    token = {"name": "token", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}}
    spec = {"containers": [{"name": "main", "image": "web"}], "volumes": [token]}
    await source.create(PODS, {"metadata": metadata, "spec": spec}, namespace="default")


async def test_no_repair_loop_fights_the_additions_of_a_platform(monkeypatch):
    monkeypatch.setattr(agent_federation, "SystemClock", VirtualClock)
    world = PlatformFederation()
    await world.source.create(NAMESPACES, {"metadata": {"name": "mcs-system-stand-ins"}})
    for cluster in world.source, world.target:
        await cluster.create(NAMESPACES, {"metadata": {"name": "mcs-system"}})
    async with world.running():
        await create_workload(world.source)
        await asyncio.sleep(60)
        status = (await world.proxy()).status
        assert status.phase == "Running", status.conditions[0].message
        created = {key[1:] for key in world.writes if key[0] == "create"}
        kinds = "DelegateSet", "RoleBinding", "EndpointSlice"
        assert {(kind, "default") for kind in kinds} <= created
        assert {("Service", "mcs-system"), ("Pod", "mcs-system-stand-ins")} <= created
        assert KEYS.tokens_annotation in (await world.delegate()).metadata.annotations

        assert await world.list_writes_at_rest(20) == {}

        # The platform's finalizers keep every object that mcs deletes, except for the delegate.
        released = {"metadata": {"finalizers": None}}
        await world.target.patch(PODS, agent_federation.DELEGATE, released, namespace="default")
        await world.source.delete(PODS, "a", namespace="default")
        assert await world.list_writes_at_rest(200) == {}
