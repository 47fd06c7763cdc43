"""Keeps copies of the ConfigMaps and Secrets that the delegates in this target use.

Before a delegate is created, its source confirms the copies, so that a new pod never starts with
older content than at home. While it runs, the source is asked again every ``POLL_S`` seconds. A
copy is deleted when two passes of the collector found no delegate that runs, or will, with it.

Each source is asked by a worker of its own: one that does not answer delays no other (I8).
"""

from __future__ import annotations

import asyncio
import functools
import logging
from collections.abc import Callable, Mapping
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.copies import messages
from mcs.agent.copies.copy_collector import CopyCollector
from mcs.agent.copies.copy_table import Copy, CopyKey, CopyTable
from mcs.agent.copies.copy_writer import CopyWriter
from mcs.agent.copies.messages import Original, State, Wanted, together
from mcs.agent.copies.own_objects import OwnObjects
from mcs.agent.sealed.requests import ask_each
from mcs.decisions import rejections
from mcs.errors import ClusterError, Unavailable
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.kinds import Metadata, Pod
from mcs.kubernetes.objects.copies import content, decoded
from mcs.kubernetes.observations import phase_of
from mcs.projections.placement import Placement
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.log_fields import Fields
from mcs.runtime.workqueue import WorkQueue

BATCH: Final = 500  # objects in one question, which must fit into a NATS message
SOURCES: Final = 64  # asked at the same time
POLL_S: Final = 20.0  # between questions about copies in use: kubelets refresh every minute
RETRY_S: Final = 1.0  # after a source did not answer
GRANT_S: Final = 5.0  # access to a namespace that opted in just now may take so long
MAX_TEXT: Final = 1024  # of what a source says about an object

_logger = logging.getLogger(__name__)


class CopyController:
    """Runs with the executor of a target, which has read the log and listed all pods."""

    def __init__(self, context: AgentContext) -> None:
        self._asker = context.sealed
        self._clock = clock = context.clock
        self._keys = context.keys
        self._notify: Callable[[str], None] = lambda _: None
        self._table = CopyTable()
        self._writer = CopyWriter(context.cluster, context.keys)
        self._own = OwnObjects(context.cluster, context.keys)
        self._waiting: dict[str, float] = {}  # since when each placement waits for its copies
        self._silent: dict[str, str] = {}  # why a source does not answer
        self._queue = WorkQueue(
            self._follow, clock, name="copies", workers=SOURCES, describe=_describe
        )
        self._collector = CopyCollector(context, self._writer, self._table, self._queue.add)
        context.pods.add_event_handler(self._on_pod)

    def subscribe(self, notify: Callable[[str], None]) -> None:
        """Call ``notify`` with each placement that ``prepare`` let wait, to prepare it again."""
        self._notify = notify

    async def run(self) -> None:
        """Keep copies up to date, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._queue.run())
            tasks.create_task(self._collector.run())

    def prepare(
        self, placement: Placement, annotations: Mapping[str, str]
    ) -> DelegateRejected | bool:
        """Whether all copies are there that a delegate with these annotations uses. If not, they
        are made; a rejection names what cannot be.
        """
        named = decoded(annotations.get(self._keys.copies, ""))
        if not named:
            return True
        is_new = placement.id not in self._waiting
        since_s = self._waiting.setdefault(placement.id, self._clock.monotonic())
        copies = self._table.use(placement.id, placement.source, placement.namespace, named)
        for copy in copies:
            copy.needed_s = max(copy.needed_s, since_s)
        if any(copy.confirmed_s < since_s for copy in copies):
            if is_new:
                self._queue.add(placement.source)
            else:
                # Every attempt, even a failed one, prepares the waiting placements again. Adding
                # the source at once would therefore repeat a failing attempt without any pause.
                self._queue.add_after(placement.source, RETRY_S)
            return False
        for copy, each in zip(copies, named, strict=True):
            if copy.problem and not (copy.absent and each.optional):
                return rejections.of_dependency(placement, copy.problem)
        return True

    def failure(self, placement: Placement) -> str:
        """Why copies that a placement uses cannot be made now; empty if nothing failed."""
        failures = (copy.failure for copy in self._table.used_by(placement.id))
        return self._silent.get(placement.source) or next(filter(None, failures), "")

    def forget(self, placement: str) -> None:
        """A placement is over: it uses nothing."""
        self._waiting.pop(placement, None)
        self._table.release(placement)

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None:
            return
        source, placement = event.owner
        if event.after is None or phase_of(event.after).ended:
            self.forget(placement)
        elif event.before is None:
            self._use(event.after, source, placement)

    def _use(self, pod: Pod, source: str, placement: str) -> None:
        """Keep the copies that a delegate names; all of its source, if that cannot be read."""
        metadata = pod.metadata
        named = decoded((metadata.annotations or {}).get(self._keys.copies, ""))
        if named:
            self._waiting.pop(placement, None)
            self._table.use(placement, source, metadata.namespace, named)
            self._queue.add(source)
        elif named is None:
            self._table.use_unknown(placement, source, metadata.namespace)
            _logger.warning(
                "the annotation %s of pod %s/%s cannot be read: copies from %s there are kept",
                self._keys.copies,
                metadata.namespace,
                metadata.name,
                source,
            )

    async def _follow(self, source: str) -> float | None:
        """Bring the copies of one source up to date, and delete those without users."""
        await self._collector.delete_unused(source)
        asked_s, copies = self._clock.monotonic(), self._table.of(source)
        since_s = asked_s - POLL_S
        due = [(key, copy) for key, copy in copies.items() if copy.is_due(since_s)]
        batch = dict(sorted(due, key=lambda item: item[1].asked_s)[:BATCH])
        if not batch:
            return POLL_S if copies else None
        try:
            answers = await self._ask(source, batch)
        except Unavailable as error:
            if self._silent.get(source) != str(error):
                _logger.warning("%s does not send its ConfigMaps and Secrets: %s", source, error)
            self._silent[source] = str(error)
            return RETRY_S
        self._silent.pop(source, None)
        await together(
            functools.partial(self._apply, asked_s),
            zip(batch.items(), answers, strict=True),
        )
        for placement in dict.fromkeys(user for copy in batch.values() for user in copy.users):
            if placement in self._waiting:
                self._notify(placement)
        progress = any(copy.confirmed_s == asked_s for copy in batch.values())
        return 0.0 if progress else RETRY_S

    async def _ask(self, source: str, copies: Mapping[CopyKey, Copy]) -> list[Original]:
        """What the copies should be: as this cluster has it for itself, or as their source answers.
        A deleted or changed copy is requested again.

        Raises:
            Unavailable: the source does not answer.
        """
        present: dict[CopyKey, Metadata] = {}
        listed = {(key.namespace, key.kind) for key, copy in copies.items() if copy.version}
        for place in sorted(listed):
            try:
                present |= await self._writer.list(*place, source)
            except ClusterError:
                listed.discard(place)  # its copies count as unchanged
        for key, copy in copies.items():
            copy.asked_s = self._clock.monotonic()
            if (key.namespace, key.kind) in listed and _identity(present.get(key)) != copy.written:
                copy.version = ""
        own = await self._own.answers(copies)
        wanted = [
            Wanted(copy.proxy, key.namespace, key.kind, key.name, copy.version)
            for key, copy in copies.items()
            if key not in own
        ]
        answers: list[Original] = []
        if wanted:
            answers = await ask_each(self._asker, source, messages.TOPIC, wanted, messages.answer)
        others = iter(answers)
        return [own[key] if key in own else next(others) for key in copies]

    async def _apply(self, asked_s: float, answered: tuple[tuple[CopyKey, Copy], Original]) -> None:
        """Make a copy as its source has answered. One that fails is tried again."""
        (key, copy), answer = answered
        problem, absent = answer.text[:MAX_TEXT], answer.state is State.MISSING
        try:
            match answer.state:
                case State.FOUND:
                    written = await self._writer.write(key, content(answer.content))
                    if isinstance(written, str):
                        problem = written
                    else:
                        copy.version, copy.written = answer.version, _identity(written)
                case State.MISSING if not copy.absent:
                    await self._writer.delete(key)
                    copy.version = ""
                case State.LATER:
                    return
                case State.UNKNOWN:
                    copy.unknown += 1
                    if copy.confirmed_s < copy.needed_s:
                        return
                    problem, absent = copy.problem, copy.absent
        except ClusterError as error:
            if copy.failure != str(error):
                _logger.warning("no copy of %s %s/%s: %s", key.kind, key.namespace, key.name, error)
            copy.failure = str(error)
            return
        copy.failure = ""
        if problem and not absent:
            copy.refused_s = asked_s if copy.refused_s is None else copy.refused_s
            if asked_s < copy.refused_s + GRANT_S:
                return
        else:
            copy.refused_s = None
        if problem and problem != copy.problem:
            _logger.info("%s", problem)
        copy.problem, copy.absent, copy.confirmed_s = problem, absent, asked_s
        if not copy.users:
            self._table.left.add(key.namespace)  # its last user has gone meanwhile


def _identity(metadata: Metadata | None) -> tuple[str, str]:
    """What changes when an object is written or created again."""
    return (metadata.uid, metadata.resource_version) if metadata else ("", "")


def _describe(source: str) -> tuple[str, Fields]:
    return f"copies of ConfigMaps and Secrets of {source}", {}
