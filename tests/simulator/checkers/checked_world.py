"""A test fixture with a scripted event log and clusters, which the checkers observe."""

import contextlib

from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.kubernetes.kinds import NODES, PODS
from mcs.names import Keys
from mcs.ports import Patch, Stream
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.api_server.registry import Request
from mcs.testing.event_log import MemoryBroker
from mcs.testing.nodes import add_node
from simulator.checkers import Checkers
from tests.kubernetes.proxies import admitted
from tests.log_builder import World

KEYS = Keys()
AGENT = "agent-c1-1"


class ManualClock:
    """A clock that only advances when a test sets `now_ns`."""

    def __init__(self):
        self.now_ns = 0

    def now(self):
        return self.now_ns / 1e9

    def monotonic(self):
        return self.now_ns / 1e9


class CheckedWorld(World):
    """A log builder that writes to an in-memory broker, with clusters and checkers attached."""

    def __init__(self, *clusters, **options):
        self.clock = ManualClock()
        self.broker = MemoryBroker(self.clock)
        self.clusters = {name: MemoryCluster(name, self.clock) for name in clusters}
        self.checkers = Checkers(self.broker, self.clusters, KEYS, **options)
        super().__init__()

    @property
    def now_ns(self):
        return self.clock.now_ns

    @now_ns.setter
    def now_ns(self, value):
        self.clock.now_ns = value

    def store(self, subject, data):
        self.now_ns += 1_000_000
        sequence = self.broker.store([(subject, data)])
        stored = self.broker.streams[Stream.OBSERVATIONS].messages[-1]
        message = (sequence, subject, stored.time_ns, data)
        self.observations.append(message)
        self.state.observe(*message)
        return sequence

    def decide(self, *events):
        """Append a cycle with these decisions, regardless of what the scheduler would decide."""
        self._append(events)

    def found(self, end=False):
        """Return the violations so far as text, and also run the final checks if `end` is set."""
        found = []
        for check in (self.checkers.check, *((self.checkers.check_end,) if end else ())):
            with contextlib.suppress(AssertionError):
                check()
            found += self.checkers.violations.found
            # Clear the violations, or `check_end` would raise an earlier one before it runs.
            if end:
                self.checkers.violations.found = []
        return [str(violation) for violation in found]

    def _append(self, events):
        term = max(1, self.state.term + (type(events[0]).__name__ == "SchedulerClaimed"))
        cycle = build_cycle_frames(self.state, term, tuple(events))
        self.broker.store(cycle.messages, cycle.after)
        for number, (frame, (subject, data)) in enumerate(
            zip(cycle.frames, cycle.messages, strict=True), cycle.after + 1
        ):
            self.decisions.append((number, subject, data, frame))
            self.state.fold_decision_frame(number, subject, data, frame)

    # -- clusters ------------------------------------------------------------------------------

    async def add_node_to_cluster(self, cpu="1", cluster="c1"):
        """Add a node named `n1` to a cluster."""
        await add_node(
            self.clusters[cluster],
            "n1",
            {"cpu": cpu, "memory": "16Gi", "pods": "110"},
            clock=self.clock,
        )

    async def proxy(self, name="p", *, spec=None, cluster="c1", **annotations):
        """Create a proxy as the webhook admits it, and return its UID."""
        manifest = {
            "metadata": {"name": name, "annotations": {KEYS.elect_annotation: "", **annotations}},
            "spec": spec or {"containers": [container("200m")]},
        }
        pod = await self.clusters[cluster].create(PODS, admitted(manifest), namespace="default")
        return pod.metadata.uid

    async def delegate(self, uid, *, attempt=1, name="d", cluster="c1", node="n1"):
        """Create a delegate as the executor does, bind it to `node`, and return its placement."""
        labels = {
            KEYS.proxy_uid_label: uid,
            KEYS.attempt_label: str(attempt),
            KEYS.source_label: "c1",
        }
        manifest = {
            "metadata": {"name": name, "labels": labels},
            "spec": {"containers": [container("200m")]},
        }
        await self.clusters[cluster].create(PODS, manifest, namespace="default")
        if node:
            await self.bind(name, node, cluster=cluster)
        return f"{uid}.{attempt}"

    async def bind(self, name, node, *, cluster="c1"):
        binding = {"metadata": {"name": name}, "target": {"kind": "Node", "name": node}}
        await self.clusters[cluster].create(
            PODS, binding, namespace="default", name=name, subresource="binding"
        )

    async def status(self, name, phase=None, *, cluster="c1", **fields):
        """Patch the status of a pod."""
        status = {**({"phase": phase} if phase else {}), **fields}
        await self.clusters[cluster].patch(
            PODS,
            name,
            {"status": status},
            namespace="default",
            subresource="status",
            type=Patch.STRATEGIC,
        )

    async def release(self, name, *, cluster="c1"):
        """Remove the mcs finalizer from a pod."""
        patch = {"metadata": {"finalizers": None}}
        await self.clusters[cluster].patch(PODS, name, patch, namespace="default")

    async def delete(self, name, *, by=AGENT, cluster="c1", kind=PODS):
        """Delete an object immediately as the mcs process `by`, or as a user if `by` is empty."""
        namespace = "default" if kind is PODS else ""
        if kind is NODES:
            await self.clusters[cluster].delete(kind, name)
        else:
            await self.clusters[cluster].delete(kind, name, namespace=namespace, grace_s=0)
        if by:
            self.checkers.on_object_write(by, cluster, Request("delete", kind, namespace, name))


def container(cpu):
    return {"name": "main", "image": "i", "resources": {"requests": {"cpu": cpu}}}


class FinalWorld(CheckedWorld):
    def ends(self, *, of="I2"):
        """Run the final checks, and return the violations of one invariant."""
        return [text for text in self.found(end=True) if text.startswith(of)]

    async def set_waiting_reason(self, message, *, reason="WaitingForCluster", name="p"):
        condition = {"type": "PodScheduled", "status": "False", "reason": reason}
        await self.status(name, conditions=[{**condition, "message": message}])
