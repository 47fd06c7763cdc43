"""Tests that a source serves a manifest only to the cluster where the pod is placed."""

import asyncio

import msgspec

from mcs.agent.peers.manifests import ManifestResponder
from mcs.events.decisions import PodPlaced, ProxyReleased, TerminationCause
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.projections.ledger import Ledger
from tests.support.members import KEYS, Log, Member, settled
from tools.polling import eventually


class Source(Member):
    def __init__(self):
        super().__init__(Log(), "c1")
        self.ledger, self.republished = Ledger(), []
        context = self.context(publish_now=self.republished.append)
        self.manifests = ManifestResponder(context, self.ledger, lambda *_: True)

    async def place(self, name="a", read=True, **metadata):
        """Create an elected pod that is placed in c2, and return its uid.

        With `read=False`, the source's ledger does not have the placement yet.
        """
        annotations = {KEYS.elect_annotation: "", **metadata.pop("annotations", {})}
        pod = await self.create_pod(name=name, annotations=annotations, **metadata)
        uid = pod.metadata.uid
        names = {"uid": uid, "source": "c1", "target": "c2", "namespace": "default", "name": name}
        digest = reconstruct_user_pod(pod, KEYS).digest
        placed = PodPlaced(placement=f"{uid}.1", delegate="d", digest=digest, node="n1", **names)
        self.placed = placed
        if read:
            self.ledger.apply(placed, sequence=1)
        await eventually(lambda: uid in self.pods.proxies)
        return uid

    async def ask(self, *uids, asker="c2"):
        """Request manifests as cluster `asker`, and return None for each one withheld."""
        answer = await self.manifests.handle_request(asker, msgspec.msgpack.encode(uids))
        texts = msgspec.msgpack.decode(answer)
        return [msgspec.json.decode(text) if text else None for text in texts]


async def test_a_target_gets_the_manifests_of_pods_placed_in_it():
    source = Source()
    async with source.running():
        uid = await source.place(labels={"app": "x"})

        (pod,) = await source.ask(uid)

    assert pod["metadata"] == {"name": "a", "namespace": "default", "labels": {"app": "x"}}
    assert pod["spec"]["containers"][0]["image"] == "busybox"
    assert source.republished == []


async def test_a_manifest_is_sent_only_to_the_cluster_where_the_pod_is_currently_placed():
    source = Source()
    async with source.running():
        uid = await source.place()
        plain = await source.create_pod(name="plain", labels={KEYS.proxy_uid_label: uid})
        waits = await source.create_proxy("waits")
        await eventually(lambda: waits.metadata.uid in source.pods.proxies)

        assert await source.ask(uid, asker="c3") == [None]
        others = (plain.metadata.uid, waits.metadata.uid, "nobody's")
        assert await source.ask(*others) == [None, None, None]

        released = ProxyReleased(
            placement=f"{uid}.1",
            uid=uid,
            source="c1",
            namespace="default",
            name="a",
            reason=TerminationCause.OPERATOR,
        )
        source.ledger.apply(released)
        assert await source.ask(uid) == [None]


async def test_a_source_publishes_a_changed_pods_digest_at_once_when_its_manifest_is_requested():
    source = Source()
    async with source.running():
        uid = await source.place()
        before = source.pods.proxies[uid]
        note = {"metadata": {"annotations": {"note": "1"}}}
        await source.cluster.patch(PODS, "a", note, namespace="default")
        await eventually(lambda: source.pods.proxies[uid] is not before)

        (pod,) = await source.ask(uid)

    assert pod["metadata"]["annotations"] == {"note": "1"}
    assert source.republished == [uid]


async def test_a_source_answers_a_manifest_request_only_after_it_has_read_the_placement():
    source = Source()
    async with source.running():
        uid = await source.place(read=False)
        asking = asyncio.create_task(source.ask(uid))
        await settled()
        assert not asking.done()

        source.ledger.apply(source.placed, sequence=1)
        source.manifests.on_ledger_changed()
        (pod,) = await asking

    assert pod["metadata"]["name"] == "a"
