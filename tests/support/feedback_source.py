"""A source cluster that updates its proxies from the events that a test appends."""

import contextlib

import msgspec

from mcs.agent.feedback.feedback import ProxyFeedbackController
from mcs.events.decisions import (
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    ProxyEvicted,
    ProxyReleased,
    TerminationCause,
)
from mcs.events.observations import DelegateGone, DelegateObserved, DelegateRejected, Phase
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import EVENTS, PODS
from mcs.settings import AgentSettings
from tests.support.members import KEYS, Log, Member
from tools.polling import eventually

STARTED = "2026-01-01T00:00:00Z"


class Source(Member):
    def __init__(self, log=None, cluster=None, *, joined=(), **context):
        super().__init__(log or Log(), "c1", cluster)
        settings = AgentSettings(cluster="c1", joined_networks=joined)
        self.feedback = ProxyFeedbackController(self.context(settings=settings, **context))
        self.writes = []
        self.cluster.after = self._count

    async def _count(self, request):
        if request.verb in {"create", "patch", "delete"} and request.kind is PODS:
            self.writes.append((request.verb, request.subresource))

    @contextlib.asynccontextmanager
    async def acting(self):
        async with self.running(self.feedback):
            await eventually(self.feedback.ready.is_set)
            yield self

    async def proxy(self, name="a", **spec):
        """Create a proxy, and return a helper that appends log events about it."""
        pod = await self.create_pod(spec, name=name, annotations={KEYS.elect_annotation: ""})
        await eventually(lambda: pod.metadata.uid in self.pods.proxies)
        self.writes.clear()
        return Proxied(self, pod)

    async def events(self):
        listed = await self.cluster.list(EVENTS)
        return {event.reason: event.message for event in listed.items}


class Proxied:
    """Writes decisions and observations about one proxy to the log."""

    def __init__(self, source, pod):
        self.source, self.log, self.uid, self.name = source, source.log, pod.metadata.uid, "a"
        self.attempt = 0
        self.names = {"namespace": "default", "name": pod.metadata.name}

    @property
    def id(self):
        return f"{self.uid}.{self.attempt}"

    def place(self, target="c2"):
        self.attempt += 1
        self._decide(
            PodPlaced, target=target, placement=self.id, delegate="d", digest="d1", node="n1"
        )

    def defer(self, **reasons):
        self._decide(PodDeferred, target="", reasons=reasons)

    def withdraw(self, target="c2", **fields):
        fields = {"placement": self.id, "delegate": "d", "reason": "deleted"} | fields
        self._decide(PlacementWithdrawn, target=target, **fields)

    def release(self):
        self._decide(
            ProxyReleased, target="c2", placement=self.id, reason=TerminationCause.PROXY_DELETED
        )

    def evict(self):
        event = ProxyEvicted(
            uid=self.uid,
            source="c1",
            placement=self.id,
            reason=TerminationCause.DELEGATE_DELETED,
            **self.names,
        )
        self.log.decide(event, target="c2", source="c1")

    def _decide(self, kind, *, target, **fields):
        if kind is not PodDeferred:
            fields["target"] = target
        event = kind(uid=self.uid, source="c1", **self.names, **fields)
        self.log.decide(event, target=target, source="c1")

    def observe(self, phase=Phase.RUNNING, node="n1", target="c2", **status):
        ready = "True" if phase is Phase.RUNNING else "False"
        status = {
            "phase": phase,
            "startTime": STARTED,
            "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": STARTED}],
        } | status
        self._tell(
            DelegateObserved,
            target,
            uid="u-d",
            phase=phase,
            node=node,
            started=phase is not Phase.PENDING,
            status=msgspec.Raw(msgspec.json.encode(status)),
        )

    def reject(self, message="exceeded quota"):
        self._tell(DelegateRejected, "c2", reason="QuotaExceeded", message=message)

    def gone(self, end):
        self._tell(DelegateGone, "c2", end=end)

    def _tell(self, kind, target, **fields):
        event = kind(placement=self.id, namespace="default", name="d", **fields)
        self.log.observe(target, delegate_channel("c1"), event)

    async def pod(self):
        return await self.source.pod(self.names["name"])

    def shows(self, phase):
        async def shown():
            pod = await self.pod()
            return pod is not None and pod.status.phase == phase and pod

        return eventually(shown)

    def is_gone(self):
        async def gone():
            return await self.pod() is None

        return eventually(gone)

    def is_bound(self):
        async def bound():
            pod = await self.pod()
            return pod.spec.node_name

        return eventually(bound)


def condition(pod, type):
    return next((item for item in pod.status.conditions or () if item.type == type), None)
