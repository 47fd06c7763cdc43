"""Sources get from targets what ended delegates wrote about themselves, before their proxies end
(see ``mcs.kubernetes.objects.results``).

No member keeps a copy: a result exists in the target as long as its pod, so it can be asked for
again after the restart of any agent. Its content may be confidential, and is never in the log.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from itertools import islice
from typing import Final, cast

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.sealed.requests import ask_each
from mcs.decisions.proxy_reconciler import Results
from mcs.errors import AlreadyExists, ClusterError, Invalid, NotFound, Unavailable
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.results import (
    NAMED_BY,
    TASK_RESULTS,
    Result,
    at_home,
    is_same,
    name_at_home,
    result,
)
from mcs.kubernetes.pods.ownership import owner
from mcs.projections.placement import Placement
from mcs.runtime.log_fields import proxy_fields
from mcs.runtime.pod_writes import key_of
from mcs.runtime.workqueue import WorkQueue

RESULTS: Final = "results"
BATCH: Final = 16  # placements in a question: the object of each may have 1.5 MB


class Found(msgspec.Struct, frozen=True, array_like=True):
    """What one delegate wrote: objects by plural. ``error``: why they could not be read; ``gone``:
    the delegate does not exist.
    """

    objects: dict[str, Result] = {}
    error: str = ""
    gone: bool = False


_found: Final = msgspec.msgpack.Decoder(list[Found])


class ResultReader:
    """Answers other clusters' questions for the results of their delegates in this one."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._pods = context.pods
        self._sealed = context.sealed
        self._keys = context.keys

    async def run(self) -> None:
        """Answer, until cancelled."""
        await self._pods.synced.wait()
        await self._sealed.answer(RESULTS, self._answer)

    async def _answer(self, source: str, question: bytes) -> bytes:
        placements = msgspec.msgpack.decode(question, type=list[str])[:BATCH]
        found = await asyncio.gather(*(self._read(source, each) for each in placements))
        return msgspec.msgpack.encode(found)

    async def _read(self, source: str, placement: str) -> Found:
        pod = self._pods.delegates.get(placement)
        owned = owner(pod, self._keys) if pod is not None else None
        if pod is None or owned is None or owned.source != source:
            return Found(gone=True)
        name, namespace = pod.metadata.name, pod.metadata.namespace
        try:
            if name_at_home(pod):
                found = await self._cluster.read(TASK_RESULTS, name, namespace=namespace)
                return Found(objects={TASK_RESULTS.plural: result(found)})
        except NotFound:
            pass  # it wrote none
        except ClusterError as error:
            return Found(error=str(error))
        return Found()


RETRY_S: Final = 1.0
LATE_S: Final = 10.0  # an agent that restarts answers sooner: no reason to warn
LOST_S: Final = 300.0  # Kubernetes evicts the pods of a lost node after as long
TARGETS: Final = 32  # that are asked at the same time

_logger = logging.getLogger(__name__)


class _Wanted(msgspec.Struct, frozen=True):
    """A proxy that waits for the results of its placement, since a monotonic time."""

    proxy: Pod
    target: str
    placement: str
    since_s: float


class ResultCollector:
    """Fetches results for the proxies of this source.

    ``changed(uid)`` is called when a proxy's ``results`` change, ``late(proxy, message)`` when they
    do not arrive.
    """

    def __init__(
        self,
        context: AgentContext,
        *,
        changed: Callable[[str], None],
        late: Callable[[Pod, str], None],
    ) -> None:
        self._name = context.name
        self._cluster = context.cluster
        self._sealed = context.sealed
        self._cluster_status = context.cluster_status
        self._clock = context.clock
        self._changed = changed
        self._late = late
        self._known: dict[str, tuple[str, Results]] = {}  # by uid: placement, state
        self._wanted: dict[str, dict[str, _Wanted]] = {}  # by target and placement
        self._queue = WorkQueue(self._ask, context.clock, name="results", workers=TARGETS)

    async def run(self) -> None:
        """Fetch what ``want`` names, until cancelled."""
        await self._queue.run()

    def results(self, proxy: Pod, latest: Placement | None) -> Results:
        """The state of a proxy's results. In its own cluster they are where they belong."""
        if latest is None or latest.target == self._name or not name_at_home(proxy):
            return Results()
        placement, state = self._known.get(proxy.metadata.uid, ("", Results()))
        return state if placement == latest.id else Results(due=True)

    def want(self, proxy: Pod, latest: Placement) -> None:
        """Fetch the results of an ended delegate."""
        wanted = _Wanted(proxy, latest.target, latest.id, self._clock.monotonic())
        self._wanted.setdefault(latest.target, {}).setdefault(latest.id, wanted)
        self._queue.add(latest.target)

    def forget(self, uid: str) -> None:
        """Drop the entries of a deleted proxy."""
        self._known.pop(uid, None)
        for wanted in self._wanted.values():
            for each in [each for each in wanted.values() if each.proxy.metadata.uid == uid]:
                del wanted[each.placement]

    async def _ask(self, target: str) -> float | None:
        """Fetch some results from a target; returns when to ask it again."""
        batch = list(islice(self._wanted[target].values(), BATCH))
        if not batch:
            return None
        try:
            placements = [each.placement for each in batch]
            found = await ask_each(self._sealed, target, RESULTS, placements, _found)
        except Unavailable as error:
            found = [Found(error=str(error))] * len(batch)
        done = await asyncio.gather(*map(self._bring, batch, found))
        if not self._wanted[target]:
            return None
        return 0.0 if any(done) else RETRY_S

    async def _bring(self, wanted: _Wanted, found: Found) -> bool:
        """Write one delegate's results beside its proxy; False: ask again."""
        proxy, error = wanted.proxy, found.error
        lost = "the pod was deleted before they were read" if found.gone else ""
        try:
            if name_at_home(proxy) and TASK_RESULTS.plural in found.objects:
                await self._write(found.objects[TASK_RESULTS.plural], proxy)
        except Invalid as refused:
            lost = str(refused)
        except ClusterError as failed:
            error = str(failed)
        waited_s = self._clock.monotonic() - wanted.since_s
        if error and wanted.target in self._cluster_status.lost and waited_s > LOST_S:
            lost = "the cluster is lost"
        waiting = self._wanted[wanted.target]
        if waiting.pop(wanted.placement, None) is None:
            return True  # the proxy was deleted meanwhile
        if error and not lost:
            waiting[wanted.placement] = wanted  # behind the others
            if waited_s > LATE_S:
                self._late(proxy, f"ended in cluster {wanted.target}; awaits its results: {error}")
            return False
        self._known[proxy.metadata.uid] = wanted.placement, Results(lost=lost)
        self._changed(proxy.metadata.uid)
        return True

    async def _write(self, found: Result, proxy: Pod) -> None:
        namespace = proxy.metadata.namespace
        manifest = at_home(found, proxy)
        try:
            await self._cluster.create(TASK_RESULTS, manifest, namespace=namespace)
        except AlreadyExists:  # this agent was restarted, or the pod's first containers ran here
            name = name_at_home(proxy)
            # An empty patch reads it: agents have no other right to do so here.
            present = (
                await self._cluster.patch(TASK_RESULTS, name, {}, namespace=namespace)
            ).metadata
            if not is_same(present, manifest):
                raise Invalid(
                    f"{TASK_RESULTS.name} {name} belongs to another pod: correct the annotation "
                    f"{NAMED_BY}"
                ) from None
            cast(Json, manifest["metadata"])["resourceVersion"] = present.resource_version
            await self._cluster.patch(TASK_RESULTS, name, manifest, namespace=namespace)
        except NotFound as error:  # no such kind here, so no controller reads it
            fields = proxy_fields(proxy)
            _logger.info("results of pod %s: %s", key_of(proxy), error, extra=fields)
