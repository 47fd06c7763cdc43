"""A source cluster that serves its objects, and a target that copies them."""

import asyncio
import contextlib

from mcs.agent.copies.messages import TOPIC
from mcs.agent.copies.originals import CopyRequestHandler
from mcs.agent.peers.manifests import MANIFESTS_TOPIC, ManifestResponder
from mcs.agent.sealed.requests import SealedRequests
from mcs.errors import NotFound
from mcs.events.decisions import PlacementWithdrawn, PodPlaced, TerminationCause
from mcs.events.observations import ClusterJoined, DelegateRejected
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME, extract_copy_content, make_copy_name
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.log.placement_ledger import PlacementLedger
from mcs.names import PodKey, format_delegate_name
from mcs.testing.sealing import PlainSealing
from tests.support.executor_target import Target
from tests.support.members import KEYS, USER_POD, Log, Member
from tools.polling import eventually

CONFIG, SECRET = "ConfigMap", "Secret"


def env(kind, name, **reference):
    """Return a pod spec whose container takes its environment from one object."""
    field = "configMapRef" if kind == CONFIG else "secretRef"
    source = {field: {"name": name, **reference}}
    return {"containers": [{"name": "main", "image": "busybox", "envFrom": [source]}]}


def sealed(log, name):
    """Join a cluster to the log, and return its client for encrypted requests."""
    sealing, connection = PlainSealing(name), log.broker.connect()
    log.join(name, ClusterJoined(id=f"join-{name}", uid=name, key=sealing.renew()))
    ids = iter(range(1_000_000))
    return SealedRequests(
        name,
        log=connection,
        requests=connection,
        sealing=sealing,
        draw_id=lambda: f"{name}-{next(ids)}",
    )


class Source(Member):
    """A cluster whose users create objects and pods."""

    def __init__(self, log, name="c1"):
        super().__init__(log, name)
        self.sealed = sealed(log, name)
        self.ledger = PlacementLedger.for_source(self.connection, name)
        self.originals = CopyRequestHandler(self.context(), self.ledger.ledger)
        self.manifests = ManifestResponder(self.context(), self.ledger.ledger, lambda *_: True)
        self.questions = 0

    async def run(self):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.sealed.answer(TOPIC, self._answer))
            tasks.create_task(self.sealed.answer(MANIFESTS_TOPIC, self.manifests.handle_request))

    async def _answer(self, asker, question):
        self.questions += 1
        return await self.originals.handle_request(asker, question)

    async def put(self, kind, name="app", namespace="default", **fields):
        manifest = {"metadata": {"name": name}, **fields}
        await self.cluster.create(COPY_KINDS_BY_NAME[kind], manifest, namespace=namespace)

    async def change(self, kind, name="app", **fields):
        await self.cluster.patch(COPY_KINDS_BY_NAME[kind], name, fields, namespace="default")

    async def remove(self, kind, name="app"):
        await self.cluster.delete(COPY_KINDS_BY_NAME[kind], name, namespace="default")

    async def place(self, spec, *, name="a", target="c2", attempt=1, notes=None, labels=None):
        """Create an elected pod, place it in `target`, and return the decision."""
        notes = {KEYS.elect_annotation: "", **(notes or {})}
        metadata = {"name": name, "namespace": "default", "annotations": notes, "labels": labels}
        pod = await self.cluster.create(
            PODS, {**USER_POD, "metadata": metadata, "spec": spec}, namespace="default"
        )
        uid, key = pod.metadata.uid, PodKey("default", name)
        delegate = format_delegate_name(self.name, key)
        placed = PodPlaced(
            placement=f"{uid}.{attempt}",
            uid=uid,
            source=self.name,
            target=target,
            namespace="default",
            name=name,
            delegate=delegate,
            digest=reconstruct_user_pod(pod, KEYS).digest,
            node="n1",
        )
        self.log.decide(placed, target=target, source=self.name)
        return placed


class Pair:
    """A source `c1` and a target `c2`."""

    def __init__(self):
        self.log = Log()
        self.source = Source(self.log)
        self.target = Target(self.log, asker=sealed(self.log, "c2"))

    @contextlib.asynccontextmanager
    async def running(self, *others):
        async with contextlib.AsyncExitStack() as stack:
            for source in (self.source, *others):
                await stack.enter_async_context(source.running(source.ledger, source))
            await stack.enter_async_context(self.target.acting())
            yield self

    async def copy(self, kind, name="app", source="c1"):
        """Return the content of the copy, or None if it does not exist."""
        copied = make_copy_name(source, name)
        try:
            return extract_copy_content(
                await self.target.cluster.read(
                    COPY_KINDS_BY_NAME[kind], copied, namespace="default"
                )
            )
        except NotFound:
            return None

    async def copies(self):
        """Return the names of all objects of the copied kinds in the target."""
        lists = [await self.target.cluster.list(kind) for kind in COPY_KINDS_BY_NAME.values()]
        return {item.metadata.name for listed in lists for item in listed.items}

    async def withdraw(self, placed):
        self.log.decide(
            PlacementWithdrawn(
                placement=placed.placement,
                uid=placed.uid,
                source=placed.source,
                target="c2",
                delegate=placed.delegate,
                reason=TerminationCause.PROXY_DELETED,
                namespace="default",
                name=placed.name,
                grace_s=0,
            ),
            target="c2",
            source=placed.source,
        )

    async def rejection(self):
        """Wait for the first rejection that the target reports."""
        return (await eventually(lambda: self.target.published(DelegateRejected)))[0]
