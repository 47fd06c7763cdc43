"""Generated logs in which pods start and finish, for testing code that reads the log."""

import heapq
import itertools
import random

from msgspec import Raw, json, structs

from mcs.events.decisions import PodPlaced
from mcs.events.observations import DelegateGone, End, Phase, ProxyGone
from mcs.runtime.timestamps import format_metav1_time
from tests.log_builder import World, delegate, deleted, node, proxy


class RunningPodsWorld(World):
    """Log builder that simulates agents, which report each placed pod as running and finished.

    Call `submit` to create pods, and `wait` to let time pass.
    """

    def __init__(self, *args, **fields):
        super().__init__(*args, **fields)
        self.lasts = {}
        self.starts = {}
        # This is a heap of (end time, placement id, placement event).
        self.ends = []

    def submit(self, cluster, *pods):
        """Create pods, each given as (uid, duration in seconds, millicores), and schedule them."""
        self.lasts.update({uid: lasts_s for uid, lasts_s, _ in pods})
        now = format_metav1_time(self.now_ns / 1e9)
        self.proxies(cluster, *(proxy(uid, cpu=cpu, created=now) for uid, _, cpu in pods))
        self.settle()

    def settle(self):
        """Run a scheduling cycle, and report the placed pods as running."""
        for event in self.cycle():
            if isinstance(event, PodPlaced) and event.uid in self.lasts:
                self.starts[event.uid] = format_metav1_time(self.now_ns / 1e9)
                self.delegates(
                    event.target, event.source, self._build_delegate_event(event, Phase.RUNNING)
                )
                end = self.now_ns + int(self.lasts[event.uid] * 1e9)
                heapq.heappush(self.ends, (end, event.placement, event))

    def _build_delegate_event(self, placed, phase):
        status = Raw(json.encode({"startTime": self.starts[placed.uid]}))
        seen = {"node": placed.node, "requests": placed.requests, "status": status}
        return delegate(placed.placement, phase=phase, **seen)

    def wait(self, seconds):
        """Advance the time, and finish the pods that are due."""
        until = self.now_ns + int(seconds * 1e9)
        while self.ends and self.ends[0][0] <= until:
            end, placement, event = heapq.heappop(self.ends)
            self.now_ns = max(self.now_ns, end)
            named = {"namespace": "default", "name": event.name}
            self.delegates(
                event.target, event.source, self._build_delegate_event(event, Phase.SUCCEEDED)
            )
            self.settle()
            self.proxies(event.source, ProxyGone(uid=event.uid, **named))
            gone = DelegateGone(placement=placement, end=End.SUCCEEDED, **named)
            self.delegates(event.target, event.source, gone)
        self.now_ns = max(self.now_ns, until)
        self.tick(0)


def generate_busy_log(seed, pods=200, clusters=("c1", "c2", "c3")):
    """Generate a log of a few minutes, in which pods of several sizes sometimes have to wait."""
    rng, world = random.Random(seed), RunningPodsWorld()
    for name in clusters:
        world.join(name, *(node(f"{name}-n{i}", cpu=4000) for i in range(rng.randint(1, 3))))
    for number in range(pods):
        cpu = rng.choice((500, 1000, 2000))
        world.submit(rng.choice(clusters), (f"u{number}", rng.randint(5, 60), cpu))
        world.wait(rng.choice((0.3, 1, 2, 5)))
    return world


class LaggingWorld(World):
    """Generated log with the delays of real components.

    The scheduler receives several observations at once, some in the same millisecond as its last
    cycle. kube-scheduler binds delegates after a delay, to nodes of its own choice. Deleted pods
    take
    time to terminate.
    """

    NODE_CPU = 4000

    def __init__(self, seed, pods):
        super().__init__()
        self.rng = random.Random(seed)
        # `due` is a heap of (time, serial number, action, arguments).
        self.due, self.numbers = [], itertools.count()
        self.free = {name: {f"{name}-n{i}": self.NODE_CPU for i in range(3)} for name in "ab"}
        for name, nodes in self.free.items():
            self.join(name, *(node(each, cpu=self.NODE_CPU) for each in nodes))
        for number in range(pods):
            self.schedule(number * 20, self.arrive, f"u{number}")
        while self.due or self.state.backlog.queue.count:
            for _ in range(min(len(self.due), self.rng.randint(1, 6))):
                when_ns, _, action, arguments = heapq.heappop(self.due)
                # Subtract the millisecond that appending a message adds to the time.
                self.now_ns = max(self.now_ns, when_ns) - 1_000_000
                action(*arguments)
            for event in self.cycle():
                if isinstance(event, PodPlaced):
                    self.schedule(20, self.bind, event)

    def schedule(self, max_delay_ms, action, *arguments):
        when_ns = self.now_ns + self.rng.randint(0, max_delay_ms) * 1_000_000
        heapq.heappush(self.due, (when_ns, next(self.numbers), action, arguments))

    def arrive(self, uid):
        cpu = self.rng.choice((500, 1000, 2000))
        self.proxies(self.rng.choice("ab"), proxy(uid, cpu=cpu))

    def bind(self, placed):
        free = self.free[placed.target]
        # Sometimes the target cluster injects a sidecar, which increases the requests.
        cpu = placed.requests["cpu"] + self.rng.choice((0, 0, 100))
        fitting = [name for name in free if free[name] >= cpu]
        if not fitting:
            self.schedule(20, self.bind, placed)
            return
        name = self.rng.choice(fitting)
        free[name] -= cpu
        seen = delegate(placed.placement, phase=Phase.RUNNING, node=name, requests={"cpu": cpu})
        self.delegates(placed.target, placed.source, seen)
        self.schedule(600, self.rng.choice((self.end, self.end, self.delete)), placed, seen)

    def delete(self, placed, seen):
        """Simulate a user who deletes the pod, or a drain that evicts its delegate."""
        if self.rng.random() < 0.7:
            self.proxies(placed.source, deleted(placed.uid))
        self.schedule(100, self.end, placed, structs.replace(seen, deleting=True))

    def end(self, placed, seen):
        self.free[placed.target][seen.node] += seen.requests["cpu"]
        named = {"namespace": "default", "name": placed.name}
        how = End.DELETED if seen.deleting else End.SUCCEEDED
        last = seen if seen.deleting else structs.replace(seen, phase=Phase.SUCCEEDED)
        gone = DelegateGone(placement=placed.placement, end=how, **named)
        self.delegates(placed.target, placed.source, last, gone)
        self.schedule(50, self.proxies, placed.source, ProxyGone(uid=placed.uid, **named))
