"""Tests for how a target fetches and caches pod manifests from its sources."""

import asyncio

import msgspec

from mcs.agent.peers import manifests
from mcs.agent.peers.manifests import FETCH_TIMEOUT_S, SourcePodManifestFetcher
from mcs.errors import NoAnswer, Unavailable
from mcs.kubernetes.pods.delegate import compute_manifest_digest
from mcs.projections.placement import Placement
from tests.support.clocks import HandClock
from tests.support.members import running


class Sources:
    """Fake sources that serve `pods` by uid, or raise the error in `errors` for a cluster."""

    def __init__(self, count=1):
        self.pods = {f"u{number}": f'{{"pod": {number}}}' for number in range(count)}
        self.errors = {}
        self.questions = []
        self.clock, self.notified = HandClock(), []
        self.reader = SourcePodManifestFetcher(self, self.clock)
        self.reader.subscribe(self.notified.append)

    async def ask(self, cluster, _topic, question):
        uids = msgspec.msgpack.decode(question)
        self.questions.append((cluster, len(uids)))
        await asyncio.sleep(0)
        if error := self.errors.get(cluster):
            raise error
        return msgspec.msgpack.encode([self.pods.get(uid, "") for uid in uids])

    def placement(self, number=0, source="c1", digest=None):
        uid = f"u{number}"
        digest = digest or compute_manifest_digest(self.pods.get(uid, ""))
        return Placement(id=f"{uid}.1", uid=uid, attempt=1, source=source, digest=digest)


async def test_many_pod_manifests_are_fetched_from_a_source_in_one_request():
    sources = Sources(150)
    placements = [sources.placement(number) for number in range(150)]
    async with running(sources.reader):
        assert [sources.reader.get(each) for each in placements] == [None] * 150
        await sources.clock.advance(0)

        assert sources.questions == [("c1", 150)]
        assert sorted(sources.notified) == sorted(each.id for each in placements)
        assert sources.reader.get(placements[7]) == '{"pod": 7}'


async def test_an_unresponsive_source_delays_only_its_own_pods_i8():
    sources = Sources(2)
    sources.errors["c1"] = NoAnswer("no responders")
    silent, other = sources.placement(0), sources.placement(1, source="c2")
    async with running(sources.reader):
        assert sources.reader.get(silent) is sources.reader.get(other) is None
        await sources.clock.advance(FETCH_TIMEOUT_S - 1)
        assert sources.notified == [other.id]
        assert sources.reader.describe_fetch_timeout(silent) == ""

        await sources.clock.advance(2)
        assert silent.id in sources.notified
        assert sources.reader.describe_fetch_timeout(silent) == (
            "cannot fetch the pod manifest from cluster c1: no responders"
        )


async def test_fetching_a_pod_manifest_is_not_reported_as_overdue_during_a_log_outage():
    sources = Sources()
    sources.errors["c1"] = Unavailable("not connected")
    placement = sources.placement()
    async with running(sources.reader):
        sources.reader.get(placement)
        await sources.clock.advance(3 * FETCH_TIMEOUT_S)
        assert sources.reader.describe_fetch_timeout(placement) == ""

        sources.errors.clear()
        await sources.clock.advance(2)
        assert sources.reader.get(placement) == '{"pod": 0}'


async def test_a_fetched_pod_manifest_is_not_used_until_its_digest_matches_the_digest_in_the_log():
    sources = Sources()
    placement = sources.placement(digest="of another pod")
    async with running(sources.reader):
        sources.reader.get(placement)
        await sources.clock.advance(5)
        assert sources.reader.get(placement) is None
        assert sources.notified == []

        # The log catches up with the changed pod.
        placement.digest = compute_manifest_digest(sources.pods["u0"])
        sources.reader.get(placement)
        await sources.clock.advance(0)
        assert sources.reader.get(placement) == '{"pod": 0}'


async def test_fetching_pauses_while_the_manifest_cache_is_full(monkeypatch):
    monkeypatch.setattr(manifests, "MAX_CACHED_BYTES", 10)
    monkeypatch.setattr(manifests, "BATCH_SIZE", 2)
    sources = Sources(4)
    placements = [sources.placement(number) for number in range(4)]
    async with running(sources.reader):
        for each in placements:
            sources.reader.get(each)
        await sources.clock.advance(5)
        assert len(sources.notified) == 2

        for each in placements[:2]:
            sources.reader.forget(each)
        await sources.clock.advance(5)
        assert len(sources.notified) == 4
