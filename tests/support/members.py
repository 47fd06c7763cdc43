"""An agent's services on an in-memory cluster and log, for tests."""

import asyncio
import contextlib
import itertools
from types import SimpleNamespace
from typing import ClassVar

import msgspec

from mcs.adapters.process.clock import SystemClock
from mcs.admission.elected_pods import admit_pod
from mcs.agent.holds.verifier import HoldVerifier
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.off_switch import OffSwitch
from mcs.agent.sealed.requests import SealedRequests
from mcs.errors import NoAnswer
from mcs.events import codec, subjects
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame, digest
from mcs.events.observations import ClusterJoined
from mcs.kubernetes.kinds import NAMESPACES, NODES, PODS
from mcs.kubernetes.pods.delegate import build_delegate_manifest, compute_manifest_digest
from mcs.log.agent_start import WHOLE_LOG
from mcs.log.cluster_status import ClusterStatus
from mcs.log.target_heartbeats import TargetHeartbeats
from mcs.names import OPEN_NAMESPACE, Keys, PodKey, format_delegate_name
from mcs.ports import Patch, Stream
from mcs.runtime.event_recorder import EventRecorder
from mcs.runtime.informers.namespaces import NamespaceInformer
from mcs.runtime.informers.objects import ReferencedObjectInformer
from mcs.runtime.informers.pods import PodInformer
from mcs.runtime.informers.storage import StorageInformer
from mcs.settings import AgentSettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.event_log import MemoryBroker
from mcs.testing.sealing import PlainSealing

KEYS = Keys()
_ids = itertools.count()
# A test fails if it waits this long.
BOUND_S = 60.0
USER_POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "a", "namespace": "default"},
    "spec": {"containers": [{"name": "main", "image": "busybox"}]},
}


async def settled():
    """Let virtual time pass for longer than any delay that `tests.support.quick` sets."""
    await asyncio.sleep(0.25)


@contextlib.asynccontextmanager
async def running(*services):
    """Run services in the background; an error in one of them fails the test."""
    runs = [asyncio.create_task(service.run()) for service in services]
    try:
        yield
    finally:
        ended = [run for run in runs if run.done() and not run.cancelled()]
        for run in runs:
            run.cancel()
        await asyncio.gather(*runs, return_exceptions=True)
        for run in ended:
            run.result()


class Log:
    """A broker, and frames chained and numbered as schedulers and agents write them."""

    def __init__(self):
        self.clock = SystemClock()
        self.broker = MemoryBroker(self.clock)
        self._last = {}
        self._numbers = {}
        self._cycle = 0

    def decide(self, *events, target="", source="", based_on=0):
        subject = subjects.decision(target, source)
        self._cycle += 1
        frame = DecisionFrame(
            term=1,
            cycle=self._cycle,
            based_on=based_on,
            previous="",
            previous_on_subject=self._last.get(subject, LogPosition()),
            observations_digest="",
            state_digest="",
            events=events,
        )
        data = codec.encode(frame)
        sequence = self.broker.store([(subject, data)])
        self._last[subject] = LogPosition(sequence=sequence, digest=digest(subject, data))
        return sequence

    def observe(self, cluster, channel, *events, epoch=1):
        number = self._numbers.get((cluster, channel), 0)
        self._numbers[cluster, channel] = number + 1
        frame = ObservationFrame(
            cluster=cluster, epoch=epoch, channel=channel, number=number, events=events
        )
        subject = subjects.observation(cluster, channel)
        return self.broker.store([(subject, codec.encode(frame))])

    def join(self, cluster, event):
        """Return a join, whose sequence is the epoch."""
        frame = ObservationFrame(cluster=cluster, channel="cluster", events=(event,))
        self._numbers[cluster, "cluster"] = 1
        return self.broker.store([(subjects.observation(cluster, "cluster"), codec.encode(frame))])

    def published(self, cluster, channel):
        """Events that `cluster` published on a channel, in order."""
        subject = subjects.observation(cluster, channel)
        return [
            event
            for message in self.broker.streams[Stream.OBSERVATIONS].messages
            if message.subject == subject
            for event in codec.decode_observation(message.subject, message.data)[0].events
        ]


class SlowLog:
    """A connection on which reads of `stream` begin only once `gate` is set."""

    def __init__(self, connection, stream, subject=""):
        self.gate = asyncio.Event()
        self._connection, self._stream, self._subject = connection, stream, subject

    def __getattr__(self, name):
        return getattr(self._connection, name)

    async def read(self, stream, *, after=0, subject=""):
        if stream is self._stream and self._subject in subject:
            await self.gate.wait()
        return await self._connection.read(stream, after=after, subject=subject)


class Member:
    """One cluster, and the services that both roles share."""

    def __init__(self, log, name, cluster=None, connection=None):
        self.log, self.name, self.clock = log, name, log.clock
        self.cluster = cluster or MemoryCluster(name, self.clock)
        self.cluster.mutators = [webhook]
        self.connection = connection or log.broker.connect()
        self.publisher = ObservationPublisher(self.connection.append, self.clock, name, 1)
        self.pods = PodInformer(self.cluster, KEYS, self.clock, home=name)
        self.namespaces = NamespaceInformer(self.cluster, self.clock)
        self.recorder = EventRecorder(self.cluster, self.clock)
        self.cluster_status = ClusterStatus(self.connection)
        self.targets = TargetHeartbeats(self.connection)
        self.sealing = PlainSealing(name)
        self.sealed = SealedRequests(
            name,
            log=self.connection,
            requests=self.connection,
            sealing=self.sealing,
            draw_id=lambda: str(next(_ids)),
        )

    def context(self, publish_now=lambda _: None, **more):
        """Return the services that the controllers share, like an `AgentContext`."""
        proxies = SimpleNamespace(
            publish_now=publish_now,
            set_unsent_manifest=lambda *_: None,
            set_withdrawal_blocked=lambda *_, **__: None,
        )
        shared = {
            "name": self.name,
            "keys": KEYS,
            "settings": AgentSettings(cluster=self.name),
            "cluster": self.cluster,
            "log": self.connection,
            "log_start": WHOLE_LOG,
            "requests": self.connection,
            "sealed": self.sealed,
            "streams": None,
            "servers": None,
            "clock": self.clock,
            "publisher": self.publisher,
            "recorder": self.recorder,
            "nodes": SimpleNamespace(real={}, virtual={}),
            "pods": self.pods,
            "namespaces": self.namespaces,
            "objects": ReferencedObjectInformer(self.cluster, self.clock),
            "storage": StorageInformer(self.name, self.cluster, self.clock, KEYS),
            "cluster_status": self.cluster_status,
            "targets": self.targets,
            "switch": OffSwitch("mcs-system", KEYS),
            "holds": HoldVerifier(self.cluster, self.log.clock, KEYS),
            "observer": SimpleNamespace(proxies=proxies),
        }
        return SimpleNamespace(**shared | more)

    def join(self):
        """Publish the public key with which responses to this cluster are encrypted."""
        event = ClusterJoined(id=self.name, uid=self.name, key=self.sealing.renew())
        self.log.join(self.name, event)

    def running(self, *services):
        """Run the shared services and the given ones."""
        shared = self.publisher, self.recorder, self.pods, self.namespaces, self.cluster_status
        return running(*shared, self.targets, *services)

    async def opt_in(self, namespace="default"):
        labels = {"metadata": {"labels": OPEN_NAMESPACE}}
        await self.cluster.patch(NAMESPACES, namespace, labels)

    async def pod(self, name, namespace="default"):
        """Return the pod, or None."""
        listed = await self.cluster.list(PODS, namespace=namespace, fields=f"metadata.name={name}")
        return listed.items[0] if listed.items else None

    async def create_pod(self, spec=None, **metadata):
        manifest = USER_POD | {
            "metadata": USER_POD["metadata"] | metadata,
            "spec": USER_POD["spec"] | (spec or {}),
        }
        return await self.cluster.create(PODS, manifest, namespace="default")

    async def create_proxy(self, name="a", **annotations):
        """Return an elected pod, as the webhook admits it."""
        annotations |= {KEYS.elect_annotation: ""}
        return await self.create_pod(name=name, annotations=annotations)

    async def bind(self, name, node):
        binding = {"metadata": {"name": name}, "target": {"kind": "Node", "name": node}}
        await self.cluster.create(
            PODS, binding, namespace="default", name=name, subresource="binding"
        )

    async def set_status(self, name, **status):
        await self.cluster.patch(
            PODS,
            name,
            {"status": status},
            namespace="default",
            subresource="status",
            type=Patch.STRATEGIC,
        )

    async def node(self, name):
        """Return the node, or None."""
        listed = await self.cluster.list(NODES)
        found = [item for item in listed.items if item.metadata.name == name]
        return found[0] if found else None


async def webhook(pod, _namespace):
    return admit_pod(pod, KEYS, namespace="default").operations


class Home:
    """A fake source agent that sends pod manifests to targets.

    It sends the pod with the requested uid from `pods`, or else `pod`. If `silent` is true, it does
    not respond.
    """

    pods: ClassVar = {}

    def __init__(self, **fields):
        self.pod = {**USER_POD, **fields}
        self.silent = False
        self.questions = 0

    @property
    def text(self):
        return msgspec.json.encode(self.pod).decode()

    @property
    def digest(self):
        return compute_manifest_digest(self.text)

    async def answer(self, _topic, _handler):
        await asyncio.Event().wait()

    async def ask(self, _cluster, _topic, question):
        self.questions += 1
        if self.silent:
            raise NoAnswer("no answer")
        uids = msgspec.msgpack.decode(question)
        return msgspec.msgpack.encode([self.pods.get(uid, self.text) for uid in uids])


def manifest(source="c1", name="a", uid="proxy-uid", attempt=1):
    """Return a delegate as an executor creates it."""
    pod = PodKey("default", name)
    made = build_delegate_manifest(
        msgspec.json.encode(USER_POD).decode(),
        keys=KEYS,
        source=source,
        target="c2",
        pod=pod,
        uid=uid,
        attempt=attempt,
        name=format_delegate_name(source, pod),
    )
    return msgspec.json.encode(made).decode()
