"""Logs of a newer version, with new fields and tags, read by this one."""

import asyncio
import json

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.events import SCHEMA, codec
from mcs.events.decisions import SchedulerClaimed
from mcs.events.frames import digest, running_digest
from mcs.log.merged_streams import MergedStreams
from mcs.log.placement_ledger import PlacementLedger
from mcs.ports import StoredMessage, Stream
from mcs.projections.state import State
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings
from mcs.testing.event_log import MemoryBroker
from mcs.text.log_lines import LogFormatter
from tests.histories.record import fold, histories, read
from tests.support.members import running as at_work
from tools.polling import eventually

QUICK = SchedulerSettings(silence_s=0.02, mark_s=0.02, rest_s=0.02, retry_s=0.01)
NEW = {"mood": {"deep": [1, {"x": None}]}, "temperature": 10**30}
MELTED = {"type": "node.melted", "name": "n1", "at": "noon"}
DOUBTED = {"type": "placement.doubted", "placement": "u1.1"}


def wider(value):
    """Return the JSON with an unknown field added to every object that allows one."""
    if isinstance(value, list):
        return [wider(item) for item in value]
    if not isinstance(value, dict):
        return value
    parts = {"constraints", "taints", "policy", "affinity", "decision", "labels"}
    fields = {
        key: wider(item) if key in parts and not _is_map(key, item) else item
        for key, item in value.items()
    }
    return fields | NEW


def _is_map(key, item):
    """Return whether a field is a map. A node's labels are a map, but a term's are a list."""
    return key == "labels" and isinstance(item, dict)


class Newer:
    """A history as a newer version would have written it, with valid digests."""

    def __init__(self, history, *, decision=None, observation=None):
        self.log = []
        self._digests, self._observed = {"": ""}, {0: ""}
        self._more = {Stream.DECISIONS: decision, Stream.OBSERVATIONS: observation}
        for stream, stored in history:
            self._add(stream, stored)

    def _add(self, stream, stored):
        try:
            frame = json.loads(stored.data)
        except ValueError:
            data = stored.data
        else:
            data = self._rewritten(stream, frame)
        before = digest(stored.subject, stored.data)
        self._digests[before] = digest(stored.subject, data)
        if stream is Stream.OBSERVATIONS:
            seen = self._observed[stored.sequence - 1]
            message = (stored.sequence, stored.subject, stored.time_ns, data)
            self._observed[stored.sequence] = running_digest(seen, *message)
        again = StoredMessage(stored.sequence, stored.subject, stored.time_ns, data)
        self.log.append((stream, again))

    def _rewritten(self, stream, frame):
        frame["schema"] = SCHEMA + 1
        frame["previous"] = self._digests[frame["previous"]]
        if stream is Stream.DECISIONS:
            frame["observations_digest"] = self._observed[frame["based_on"]]
            if last := frame["previous_on_subject"]:
                last["digest"] = self._digests[last["digest"]]
        for event in frame["events"]:
            if event.get("decision"):
                event["decision"]["digest"] = self._digests[event["decision"]["digest"]]
        more = self._more[stream]
        frame["events"] = [*([more] if more else []), *[wider(each) for each in frame["events"]]]
        if more and frame["events"][1:] and "started" in str(frame["events"][1].get("type")):
            # Keep the marker of a resync first in its frame.
            frame["events"].append(frame["events"].pop(0))
        if more and frame["events"][1:] and frame["events"][1].get("type") == "cluster.joined":
            # Keep a join first in its frame, too.
            frame["events"].append(frame["events"].pop(0))
        return json.dumps(frame | NEW, separators=(",", ":")).encode()

    def broker(self):
        broker = MemoryBroker(SystemClock())
        for stream, stored in self.log:
            broker.streams[stream].add(stored.subject, stored.data, stored.time_ns)
        return broker


@pytest.fixture(scope="module")
def history():
    return [(stream, stored) for stream, stored, _ in read(histories()[-1])]


def facts(state):
    """Return the comparable parts of a state, without the message digests that members hold."""
    members = {
        name: (member.epoch, member.uid, member.lost, member.removed, member.cordons, member.roles)
        for name, member in state.membership.members.items()
    }
    parts = (state.backlog.digest(), state.ledger.digest(), *state.inventory.digest())
    return members, parts, state.policy, state.term, state.commands


def test_folding_ignores_event_fields_that_a_newer_mcs_version_added(history):
    newer, before = fold(Newer(history).log), fold(history)

    assert facts(newer) == facts(before)
    assert newer.skipped == before.skipped


def test_an_unknown_event_type_is_skipped_and_the_rest_of_its_frame_is_folded(history):
    newer, before = fold(Newer(history, observation=MELTED).log), fold(history)

    assert facts(newer) == facts(before)
    skipped = newer.skipped["unreadable event node.melted"]
    assert skipped.count > 100
    assert skipped.subject.startswith("mcs.obs.")


async def test_events_of_unknown_types_do_not_break_the_digest_checks_of_the_log(history):
    newer = Newer(history, decision=DOUBTED, observation=MELTED)
    reading = MergedStreams(newer.broker().connect(), State(), strict=True)
    await reading.open()
    end = sum(stream is Stream.DECISIONS for stream, _ in newer.log)
    while reading.state.decided.sequence < end:
        assert await reading.fold_next_decisions(timeout_s=60)
    await reading.close()

    assert set(reading.unknown) == {"placement.doubted"}
    assert reading.state.skipped["unreadable decision placement.doubted"].count == end


@pytest.mark.virtual_time
@pytest.mark.parametrize("decision", [None, DOUBTED])
async def test_a_standby_that_reads_an_unknown_decision_never_takes_over_and_logs_why(
    history, decision, caplog
):
    broker = Newer(history, decision=decision).broker()
    decided = broker.streams[Stream.DECISIONS]
    before, connection = decided.last, broker.connect()
    scheduler = Scheduler(connection, connection, SystemClock(), QUICK, draw_id=lambda: "x")
    refused = "the log contains unknown decisions (placement.doubted)"
    async with at_work(scheduler):
        await eventually(lambda: scheduler.active or refused in caplog.text)

    assert (decided.last > before) is (decision is None)
    assert (refused in caplog.text) is (decision is not None)
    if decision is None:
        stored = decided.messages[before]
        frame, _ = codec.decode_decision(stored.subject, stored.data)
        assert isinstance(frame.events[0], SchedulerClaimed)


@pytest.mark.parametrize(
    ("make", "cluster"),
    [
        (PlacementLedger.for_target, "c1"),
        (PlacementLedger.for_target, "c2"),
        (PlacementLedger.for_source, "c1"),
    ],
)
async def test_agents_keep_tracking_placements_after_events_of_unknown_types(
    history, make, cluster
):
    ledgers = []
    newer = Newer(history, decision=DOUBTED, observation=MELTED)
    for broker in Newer([]).broker(), newer.broker():
        if not broker.streams[Stream.DECISIONS].messages:
            for stream, stored in history:
                broker.streams[stream].add(stored.subject, stored.data, stored.time_ns)
        followed = make(broker.connect(), cluster)
        async with at_work(followed), asyncio.timeout(60):
            await followed.wait_until_caught_up()
        ledgers.append(followed)

    before, after = ledgers
    assert after.ledger.placements == before.ledger.placements
    assert after.ledger.placements
    assert after.decisions.skipped > before.decisions.skipped == 0
    assert after.decisions.last.sequence == before.decisions.last.sequence


def test_the_log_formatter_shows_every_known_event_even_if_the_log_has_unknown_events(history):
    newer = Newer(history, decision=DOUBTED, observation=MELTED)
    teller, before = LogFormatter(), LogFormatter()

    shown = [line for _, stored in newer.log for line in teller.format_message(stored)]
    known = [line for _, stored in history for line in before.format_message(stored)]

    assert sum(line.event is not None for line in shown) == sum(
        line.event is not None for line in known
    )
    assert sum("placement.doubted" in str(line.words) for line in shown) > 20
