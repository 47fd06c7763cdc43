"""Old logs that end with pods in various situations, and the control answers from a whole log."""

from contextlib import aclosing

import pytest

from mcs.events import subjects
from mcs.events.decisions import PodPlaced
from mcs.events.observations import Phase, ProxyDeleting, ProxyObserved
from mcs.log.reader import read_chronologically
from mcs.query.history import History
from mcs.query.pods.history_table import history_to_json
from mcs.query.pods.pod_history import build_pod_history
from mcs.query.pods.shared_deferrals import SharedDeferralTracker
from mcs.query.reader import StateReader
from mcs.runtime.timestamps import format_metav1_time
from mcs.scheduler.name_indexer import update_name_index
from mcs.testing.event_log import MemoryBroker
from mcs.testing.fork import InlineFork
from mcs.testing.snapshots import MemorySnapshots
from mcs.text.log_lines import LogFormatter
from tests.support.aged_log import age_log
from tests.support.clocks import LeapingClock
from tests.support.log_traffic import CountedLog
from tools.aging.agents import ImitatedAgents
from tools.aging.history import LogAge

_BATCHES_PER_HOUR = 12


class ScriptedAgents(ImitatedAgents):
    """Agents that also create, finish and delete some named pods, in batches of five minutes."""

    batches = 0

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self._batch = 0
        self._placed = {}

    def advance_pods(self, decisions):
        super().advance_pods(decisions)
        self._placed |= {each.name: each for each in decisions if isinstance(each, PodPlaced)}
        self._batch += 1
        remaining = self.batches - self._batch
        if self._batch == 2:
            for name in ("long-running", "long-deleted", "finished", "old-deleted", "reused"):
                self._create(name)
            self._create("long-pending", cpu=10**9)
            self._create("old-run-x7k2p", workload="Job/old-run")
        elif self._batch == 5:
            self._delete("old-deleted", "reused", "old-run-x7k2p")
        elif self._batch == self.batches // 2:
            placed = self._placed["finished"]
            self._report_delegate(placed, Phase.SUCCEEDED, placed.node)
        elif remaining == 4:
            self._create("deleted")
            self._create("last-run-x7k2p", workload="Job/last-run")
        elif remaining == 2:
            self._delete("deleted", "long-deleted", "last-run-x7k2p")
        elif remaining == 1:
            self._create("recent")
            self._create("reused")
            self._create("pending", cpu=10**9)
            self._create("train-x7k2p", workload="Job/train")

    def _create(self, name, cpu=100, workload=""):
        event = ProxyObserved(
            uid=f"uid-{name}-{self._batch}",
            namespace="default",
            name=name,
            created=format_metav1_time(self.now_ns / 1e9),
            digest=name,
            requests={"cpu": cpu},
            workload=workload,
        )
        self._write("c1", subjects.PROXY, event)

    def _delete(self, *names):
        for name in names:
            event = ProxyDeleting(uid=self._placed[name].uid, namespace="default", name=name)
            self._write("c1", subjects.PROXY, event)


class AgedLog:
    """An in-memory log, and the notices and the traffic of the last query."""

    def __init__(self, broker, snapshots):
        self.broker = broker
        self.snapshots = snapshots

    @classmethod
    async def write(cls, hours, pods_per_hour=60):
        log = cls(MemoryBroker(LeapingClock()), MemorySnapshots())
        age = LogAge(hours=hours, heartbeat_s=100, pods_per_hour=pods_per_hour)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("tools.aging.history.ImitatedAgents", ScriptedAgents)
            patch.setattr(ScriptedAgents, "batches", hours * _BATCHES_PER_HOUR)
            await age_log(log.broker, log.snapshots, age=age)
        return log

    async def update_name_index(self):
        await update_name_index(self.broker.connect(), self.snapshots.name_index, LeapingClock())

    def without_name_index(self):
        return AgedLog(self.broker, MemorySnapshots(self.snapshots.bucket))

    def open(self):
        """Return a `History` whose notices, progress and traffic are recorded."""
        counted = CountedLog(self.broker.connect())
        self.traffic = counted.traffic
        self.notices = []
        self.progress = []
        reader = StateReader(
            log=counted,
            snapshots=self.snapshots,
            clock=self.broker.clock,
            on_notice=self.notices.append,
            on_progress=self.progress.append,
        )
        return History(reader, InlineFork())


async def explain_from_whole_log(history, pod, at=""):
    """Return the JSON of `mcs why` from a cache that has folded and indexed every message."""
    cached = history.cached()
    await cached.fill_cache()
    pods = await cached.explain(pod, at=at, with_forecast=True, with_evidence=True)
    return [each.to_json() for each in pods]


async def read_histories_from_whole_log(history, name, at=""):
    """Return the JSON of `mcs history` from every event of the log."""
    moment = await history.locate(at)
    formatter = LogFormatter()
    formatter.names.record_state(await history.reader.load_initial_state())
    shared = SharedDeferralTracker()
    lines = []
    async with aclosing(read_chronologically(history.reader.log, moment.ends)) as messages:
        async for stored in messages:
            for line in formatter.format_message(stored):
                lines += shared.expand(line)
    return [
        history_to_json(build_pod_history(uid, pod, lines, moment.time_ns))
        for uid, pod in formatter.names.proxies.items()
        if pod.name == name
    ]
