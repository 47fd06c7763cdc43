"""A source agent with stand-ins on an in-memory API server."""

import asyncio
import contextlib

from mcs.agent.peers.pod_streams import TextResponse
from mcs.events.observations import ClusterHeartbeat
from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.networking.stand_ins import parse_stand_in
from mcs.ports import Patch
from mcs.settings import AgentSettings
from tests.support.gateway_source import Home
from tests.support.members import KEYS
from tests.support.reachable_proxies import ADDRESS, OWNER

NAMESPACE = "mcs-system-stand-ins"


class StandInSource(Home):
    """A source with a gateway and a stand-in image, whose target `c2` has a relay."""

    def __init__(self, *, image="mcs", **more):
        self.image = image
        self.last_log_line = ""
        super().__init__(**more)
        self.cluster.exchange = self._read_log

    def context(self, *, settings, **more):
        joined = settings.joined_networks
        settings = AgentSettings(cluster="c1", joined_networks=joined, stand_in_image=self.image)
        return super().context(settings=settings, **more)

    async def _read_log(self, _request):
        return TextResponse(200, self.last_log_line + "\n")

    def report_relay(self, has_relay):
        self.log.observe("c2", "cluster", ClusterHeartbeat(relay=has_relay))

    async def add_pod(self, name="a", annotation=None, owners=(OWNER,), **spec):
        """Create a proxy with the label app=web whose delegate is running and ready."""
        proxy = await self.proxy(name, **spec)
        metadata = {
            "labels": {"app": "web"},
            "ownerReferences": owners,
            "annotations": {KEYS.stand_in_annotation: annotation},
        }
        await self.cluster.patch(PODS, name, {"metadata": metadata}, namespace="default")
        proxy.place()
        proxy.observe(**ADDRESS)
        await asyncio.sleep(1)
        return proxy

    async def list_stand_ins(self):
        listed = await self.cluster.list(PODS, namespace=NAMESPACE)
        return [parse_stand_in(pod, KEYS) for pod in listed.items]

    async def start_stand_in(self, address="10.1.0.1", ready="True", index=-1, **status):
        """Report the status of a stand-in like a kubelet, and return its name."""
        name = (await self.list_stand_ins())[index].name
        pod = await self.pod(name, NAMESPACE)
        if not pod.spec.node_name:
            binding = {"metadata": {"name": name}, "target": {"kind": "Node", "name": "n1"}}
            where = {"namespace": NAMESPACE, "name": name, "subresource": "binding"}
            await self.cluster.create(PODS, binding, **where)
        status = {
            "phase": "Running",
            "podIP": address,
            "conditions": [{"type": "Ready", "status": ready}],
        } | status
        where = {"namespace": NAMESPACE, "subresource": "status", "type": Patch.STRATEGIC}
        await self.cluster.patch(PODS, name, {"status": status}, **where)
        await asyncio.sleep(1)
        return name


@contextlib.asynccontextmanager
async def run_source(*, has_relay=True, service=True, **options):
    source = StandInSource(**options)
    await source.cluster.create(NAMESPACES, {"metadata": {"name": NAMESPACE}})
    source.report_relay(has_relay)
    async with source.acting():
        if service:
            await source.serve(**(service if isinstance(service, dict) else {}))
        yield source


async def show(proxy):
    """Return the phase, the address and the reason for not being ready that a proxy shows."""
    pod = await proxy.pod()
    conditions = {item.type: item for item in pod.status.conditions or ()}
    return (
        pod.status.phase,
        pod.status.pod_ip,
        conditions.get("Ready") and conditions["Ready"].reason,
    )
