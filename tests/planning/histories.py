"""Logs of federations in which pods run for as long as they want, for tests of what reads them."""

import heapq
import itertools
import random

from msgspec import Raw, json, structs

from mcs.events.decisions import PodPlaced
from mcs.events.observations import DelegateGone, End, Phase, ProxyGone
from mcs.runtime.timestamps import meta_time
from tests.log_builder import World, delegate, deleted, node, proxy


class Working(World):
    """A log in which agents report each pod that is placed, and its end. Call ``submit`` and
    ``wait``.
    """

    def __init__(self, *args, **fields):
        super().__init__(*args, **fields)
        self.lasts = {}
        self.starts = {}
        self.ends = []  # a heap: when, and the placement

    def submit(self, cluster, *pods):
        """Create pods, each given as (uid, seconds to run, millicores)."""
        self.lasts.update({uid: lasts_s for uid, lasts_s, _ in pods})
        now = meta_time(self.now_ns / 1e9)
        self.proxies(cluster, *(proxy(uid, cpu=cpu, created=now) for uid, _, cpu in pods))
        self.settle()

    def settle(self):
        """Let the scheduler decide, and the targets run what it placed."""
        for event in self.cycle():
            if isinstance(event, PodPlaced) and event.uid in self.lasts:
                self.starts[event.uid] = meta_time(self.now_ns / 1e9)
                self.delegates(event.target, event.source, self._seen(event, Phase.RUNNING))
                end = self.now_ns + int(self.lasts[event.uid] * 1e9)
                heapq.heappush(self.ends, (end, event.placement, event))

    def _seen(self, placed, phase):
        status = Raw(json.encode({"startTime": self.starts[placed.uid]}))
        seen = {"node": placed.node, "requests": placed.requests, "status": status}
        return delegate(placed.placement, phase=phase, **seen)

    def wait(self, seconds):
        """Let time pass, and pods end."""
        until = self.now_ns + int(seconds * 1e9)
        while self.ends and self.ends[0][0] <= until:
            end, placement, event = heapq.heappop(self.ends)
            self.now_ns = max(self.now_ns, end)
            named = {"namespace": "default", "name": event.name}
            self.delegates(event.target, event.source, self._seen(event, Phase.SUCCEEDED))
            self.settle()
            self.proxies(event.source, ProxyGone(uid=event.uid, **named))
            gone = DelegateGone(placement=placement, end=End.SUCCEEDED, **named)
            self.delegates(event.target, event.source, gone)
        self.now_ns = max(self.now_ns, until)
        self.tick(0)


def busy(seed, pods=200, clusters=("c1", "c2", "c3")):
    """A log of some minutes, in which pods of several sizes have to wait now and then."""
    chosen, world = random.Random(seed), Working()
    for name in clusters:
        world.join(name, *(node(f"{name}-n{i}", cpu=4000) for i in range(chosen.randint(1, 3))))
    for number in range(pods):
        cpu = chosen.choice((500, 1000, 2000))
        world.submit(chosen.choice(clusters), (f"u{number}", chosen.randint(5, 60), cpu))
        world.wait(chosen.choice((0.3, 1, 2, 5)))
    return world


class Lagging(World):
    """A log as real parts write it. The scheduler learns several things at once, some in the
    millisecond of its last cycle. kube-schedulers bind delegates later, to nodes of their own
    choice, and deleted pods take their time.
    """

    NODE_CPU = 4000

    def __init__(self, seed, pods):
        super().__init__()
        self.chosen = random.Random(seed)
        self.due, self.numbers = [], itertools.count()  # a heap: when, and what happens
        self.free = {name: {f"{name}-n{i}": self.NODE_CPU for i in range(3)} for name in "ab"}
        for name, nodes in self.free.items():
            self.join(name, *(node(each, cpu=self.NODE_CPU) for each in nodes))
        for number in range(pods):
            self.later(number * 20, self.arrive, f"u{number}")
        while self.due or self.state.backlog.queue.count:
            for _ in range(min(len(self.due), self.chosen.randint(1, 6))):
                when_ns, _, action, arguments = heapq.heappop(self.due)
                self.now_ns = max(self.now_ns, when_ns) - 1_000_000  # each message adds that
                action(*arguments)
            for event in self.cycle():
                if isinstance(event, PodPlaced):
                    self.later(20, self.bind, event)

    def later(self, most_ms, action, *arguments):
        when_ns = self.now_ns + self.chosen.randint(0, most_ms) * 1_000_000
        heapq.heappush(self.due, (when_ns, next(self.numbers), action, arguments))

    def arrive(self, uid):
        cpu = self.chosen.choice((500, 1000, 2000))
        self.proxies(self.chosen.choice("ab"), proxy(uid, cpu=cpu))

    def bind(self, placed):
        free = self.free[placed.target]
        cpu = placed.requests["cpu"] + self.chosen.choice((0, 0, 100))  # a sidecar of the target
        fitting = [name for name in free if free[name] >= cpu]
        if not fitting:
            self.later(20, self.bind, placed)
            return
        name = self.chosen.choice(fitting)
        free[name] -= cpu
        seen = delegate(placed.placement, phase=Phase.RUNNING, node=name, requests={"cpu": cpu})
        self.delegates(placed.target, placed.source, seen)
        self.later(600, self.chosen.choice((self.end, self.end, self.delete)), placed, seen)

    def delete(self, placed, seen):
        """Its user deletes the pod, or a drain evicts its delegate."""
        if self.chosen.random() < 0.7:
            self.proxies(placed.source, deleted(placed.uid))
        self.later(100, self.end, placed, structs.replace(seen, deleting=True))

    def end(self, placed, seen):
        self.free[placed.target][seen.node] += seen.requests["cpu"]
        named = {"namespace": "default", "name": placed.name}
        how = End.DELETED if seen.deleting else End.SUCCEEDED
        last = seen if seen.deleting else structs.replace(seen, phase=Phase.SUCCEEDED)
        gone = DelegateGone(placement=placed.placement, end=how, **named)
        self.delegates(placed.target, placed.source, last, gone)
        self.later(50, self.proxies, placed.source, ProxyGone(uid=placed.uid, **named))
