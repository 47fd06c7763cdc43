"""Tests that the source's disruption budgets decide whether a delegate is evicted."""

import msgspec

from mcs.agent.peers.evictions import EvictionAdmissionHandler, ProxyEvictor
from mcs.errors import Busy
from mcs.kubernetes.kinds import PODS
from mcs.names import format_virtual_node_name
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.members import KEYS, Log, Member, manifest
from tools.polling import eventually

REFUSAL = "Cannot evict pod as it would violate the pod's disruption budget."


class BudgetedCluster(MemoryCluster):
    """An API server that evicts pods as long as `allowed`."""

    allowed = 1

    async def create(self, kind, manifest, *, namespace="", name="", subresource=""):
        if subresource != "eviction":
            return await super().create(
                kind, manifest, namespace=namespace, name=name, subresource=subresource
            )
        if not self.allowed:
            raise Busy(REFUSAL)
        if "dryRun" not in manifest["deleteOptions"]:
            self.allowed -= 1
            uid = manifest["deleteOptions"]["preconditions"]["uid"]
            await self.delete(kind, name, namespace=namespace, uid=uid)
        return kind.type()


class Federation:
    """Source c1 with budgets, target c2 with a delegate of each of its proxies."""

    def __init__(self):
        log = Log()
        self.source = Member(log, "c1", BudgetedCluster("c1", log.clock))
        self.target = Member(log, "c2")
        self.evictor = ProxyEvictor(self.source.context())
        self.reviewer = EvictionAdmissionHandler(
            "c2", self.target.cluster, KEYS, self.target.connection
        )

    async def run_elsewhere(self, name):
        """Create a proxy on the target's virtual node, and return the name of its delegate."""
        proxy = await self.source.create_proxy(name)
        await self.source.bind(name, format_virtual_node_name("c2"))
        made = msgspec.json.decode(manifest(name=name, uid=proxy.metadata.uid))
        delegate = await self.target.cluster.create(PODS, made, namespace="default")
        await eventually(lambda: self._is_bound(proxy.metadata.uid))
        return delegate.metadata.name

    def _is_bound(self, uid):
        return uid in self.source.pods.proxies and self.source.pods.proxies[uid].spec.node_name

    async def evict(self, name, **request):
        """Review an eviction in the target, and return whether it is allowed and the status."""
        body = {"uid": "1", "namespace": "default", "name": name, "subResource": "eviction"}
        status, answer = await self.reviewer.review(
            msgspec.json.encode({"request": body | request})
        )
        assert status == 200
        response = msgspec.json.decode(answer)["response"]
        return response["allowed"], response.get("status", {})


async def test_evicting_a_delegate_evicts_its_proxy_if_the_sources_disruption_budget_allows_it():
    federation = Federation()
    async with federation.source.running(federation.evictor):
        first, second = [await federation.run_elsewhere(name) for name in ("a", "b")]

        assert await federation.evict(first, dryRun=True) == (True, {})
        assert await federation.evict(first) == (True, {})
        assert (await federation.source.pod("a")).metadata.deletion_timestamp
        # Repeating the request does not count as a second eviction.
        await eventually(lambda: federation.evict(first))

        allowed, status = await federation.evict(second)
        assert not allowed
        assert status["code"] == 429
        assert status["message"] == f"pod default/b of cluster c1: {REFUSAL}"
        assert not (await federation.source.pod("b")).metadata.deletion_timestamp


async def test_an_eviction_is_denied_while_the_source_is_unresponsive():
    federation = Federation()
    async with federation.source.running():
        name = await federation.run_elsewhere("a")

        allowed, status = await federation.evict(name)

    assert not allowed
    assert "default/a in cluster c1, which does not respond" in status["message"]


async def test_evicting_a_pod_that_is_not_a_delegate_is_allowed_without_contacting_a_source():
    federation = Federation()
    await federation.target.create_pod(name="plain")

    assert await federation.evict("plain") == (True, {})
    assert await federation.evict("gone") == (True, {})


async def test_a_target_cannot_evict_proxies_of_another_target():
    federation = Federation()
    async with federation.source.running(federation.evictor):
        await federation.run_elsewhere("a")
        stranger = EvictionAdmissionHandler(
            "c3", federation.target.cluster, KEYS, federation.target.connection
        )
        federation.reviewer = stranger

        await federation.evict("c1-default-a")

        assert not (await federation.source.pod("a")).metadata.deletion_timestamp


async def test_the_eviction_webhook_refuses_a_request_that_is_not_an_admission_review():
    reviewer = Federation().reviewer

    status, answer = await reviewer.review(b"{}")

    assert status == 400
    assert b"not an eviction AdmissionReview" in answer
