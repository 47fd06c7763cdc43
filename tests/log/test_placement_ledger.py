"""An agent's ledger has only the placements of its own cluster."""

import asyncio
import contextlib

from mcs.events.observations import Phase
from mcs.events.subjects import delegate_channel
from mcs.log import placement_ledger
from mcs.log.placement_ledger import PlacementLedger
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock, run_virtually
from tests.decisions.placements import ID, observed, placed, updated, withdrawn
from tests.support.members import Log, running
from tools.polling import eventually


@contextlib.asynccontextmanager
async def read(followed):
    async with running(followed):
        await followed.wait_until_caught_up()
        yield followed.ledger


def record_placements(log):
    log.decide(placed(), target="c2", source="c1")
    log.decide(placed(2, "c3"), target="c3", source="c1")
    log.observe("c2", delegate_channel("c1"), observed(phase=Phase.RUNNING, node="n1"))
    log.observe("c3", delegate_channel("c9"), observed(7))


async def test_the_ledger_of_a_target_contains_only_the_placements_in_that_cluster():
    log = Log()
    record_placements(log)
    async with read(PlacementLedger.for_target(log.broker.connect(), "c2")) as ledger:
        assert list(ledger.placements) == [ID]
        assert ledger.placements[ID].phase is Phase.RUNNING


async def test_updating_a_delegate_changes_the_pod_digest_of_its_placement():
    log = Log()
    log.decide(placed(), updated("d2"), target="c2", source="c1")
    async with read(PlacementLedger.for_target(log.broker.connect(), "c2")) as ledger:
        assert ledger.placements[ID].digest == "d2"


async def test_the_ledger_of_a_source_contains_the_placements_of_its_proxies_in_all_targets():
    log = Log()
    record_placements(log)
    async with read(PlacementLedger.for_source(log.broker.connect(), "c1")) as ledger:
        assert [placement.target for placement in ledger.placements.values()] == ["c2", "c3"]


async def test_the_ledger_lists_source_clusters_from_both_decisions_and_observations():
    log = Log()
    record_placements(log)
    log.observe("c2", delegate_channel("c9"), observed(7))
    ledger = PlacementLedger.for_target(log.broker.connect(), "c2")
    async with read(ledger) as folded:
        assert ledger.sources == {"c1", "c9"}
        assert {each.source for each in folded.placements.values()} == {"c1", "c9"}


async def test_ledger_subscribers_are_notified_after_each_event_is_folded():
    log, calls = Log(), []
    followed = PlacementLedger.for_target(log.broker.connect(), "c2")
    followed.subscribe(lambda _stored, event, placement: calls.append((event, placement.decided)))
    async with read(followed):
        sequence = log.decide(placed(), target="c2", source="c1")
        log.decide(withdrawn(), target="c2", source="c1")
        await eventually(lambda: len(calls) == 2)

    assert calls == [(placed(), sequence), (withdrawn(), sequence)]
    assert followed.last_decision_position.sequence == sequence + 1


def test_the_ledger_discards_buffered_observations_if_their_decision_never_arrives(monkeypatch):
    monkeypatch.setattr(placement_ledger, "MAX_EARLY_OBSERVATIONS", 3)

    async def scenario():
        log = Log()
        log.broker = MemoryBroker(VirtualClock())
        followed = PlacementLedger.for_source(log.broker.connect(), "c1")
        async with read(followed) as ledger:
            log.observe("c2", delegate_channel("c1"), observed(7), observed(8), observed(9))
            await asyncio.sleep(3600)
            await followed.decisions.wait_for_sequence(
                log.decide(placed(2, "c3"), target="c3", source="c1")
            )
            early = log.observe("c2", delegate_channel("c1"), observed(phase=Phase.RUNNING))
            await followed.observations.wait_for_sequence(early)
            await followed.decisions.wait_for_sequence(
                log.decide(placed(), target="c2", source="c1")
            )
            return ledger.placements[ID].phase

    assert run_virtually(scenario()) is Phase.RUNNING
