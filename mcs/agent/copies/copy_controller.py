"""The controller for copies of the ConfigMaps and Secrets that delegates in this target use.

Before a delegate is created, its source confirms that the copies are current. A new remote pod
therefore never starts with older content than a local pod would. While the delegate runs, the
source is polled every `POLL_S` seconds. `CopyGarbageCollector` deletes the copies that no running
or pending delegate uses.

Each source has its own worker, so an unresponsive source does not delay others (invariant I8).
"""

from __future__ import annotations

import asyncio
import functools
import logging
from collections.abc import Callable, Mapping
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.copies import messages
from mcs.agent.copies.copy_collector import CopyGarbageCollector
from mcs.agent.copies.copy_table import CopyKey, CopyRecord, CopyUsageTable
from mcs.agent.copies.copy_writer import CopyWriter
from mcs.agent.copies.messages import (
    CopyContentRequest,
    CopyContentResponse,
    CopyContentStatus,
    map_concurrently,
)
from mcs.agent.copies.target_objects import CopyOverrideFinder
from mcs.agent.sealed.requests import request_batch
from mcs.errors import ClusterError, Unavailable
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.kinds import Metadata, Pod
from mcs.kubernetes.objects.copies import decode_copies_annotation, extract_copy_content
from mcs.kubernetes.pod_phase import get_phase
from mcs.lifecycle import rejections
from mcs.projections.placement import Placement
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.log_fields import LogFields
from mcs.runtime.workqueue import WorkQueue

# The maximum number of objects in one request, which must fit into a NATS message.
BATCH_SIZE: Final = 500
# The number of sources that can be polled concurrently.
WORKERS: Final = 64
# Copies that are in use are refreshed from their source at this interval. A shorter interval would
# gain little, because kubelets update mounted volumes only about once a minute.
POLL_S: Final = 20.0
# The delay before a failed request to a source is retried.
RETRY_S: Final = 1.0
# Permission errors are retried for this long. When a namespace starts to accept delegates, the
# agent's new RoleBinding in that namespace needs a few seconds to take effect.
PERMISSION_WAIT_S: Final = 5.0
# A longer error message from a source is truncated to this many characters.
MAX_MESSAGE_LENGTH: Final = 1024

_logger = logging.getLogger(__name__)


class CopyController:
    """A controller that creates and refreshes the ConfigMap and Secret copies in a target.

    The executor runs it after reading the log and listing all pods. Any earlier, copies that are in
    use would appear unused.
    """

    def __init__(self, context: AgentContext) -> None:
        self._sealed = context.sealed
        self._clock = clock = context.clock
        self._namespaces = context.namespaces
        self._keys = context.keys
        self._notify: Callable[[str], None] = lambda _: None
        self._table = CopyUsageTable()
        self._writer = CopyWriter(context.cluster, context.keys)
        self._target_objects = CopyOverrideFinder(context.cluster, context.keys)
        # The monotonic time at which each placement started waiting for its copies.
        self._waiting_since_s: dict[str, float] = {}
        # The last error of each unresponsive source.
        self._source_errors: dict[str, str] = {}
        self._queue = WorkQueue(
            self._sync_source, clock, name="copies", workers=WORKERS, describe=_describe
        )
        self._collector = CopyGarbageCollector(context, self._writer, self._table, self._queue.add)
        context.pods.add_event_handler(self._on_pod)

    def subscribe(self, notify: Callable[[str], None]) -> None:
        """Register a callback for placements that wait for copies and should be checked again.

        The callback receives the placement id, and should cause another call of `prepare`.
        """
        self._notify = notify

    async def run(self) -> None:
        """Keep the copies up to date until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._queue.run())
            tasks.create_task(self._collector.run())

    def prepare_copies(
        self, placement: Placement, annotations: Mapping[str, str]
    ) -> DelegateRejected | bool:
        """Check the copies that a delegate needs, and request those that are not confirmed yet.

        Args:
            placement: The placement of the delegate.
            annotations: The annotations of the delegate, one of which lists its copies.

        Returns:
            True if all copies are current, False if the delegate has to wait, or a rejection if a
            required copy cannot be made.
        """
        dependencies = decode_copies_annotation(annotations.get(self._keys.copies_annotation, ""))
        if not dependencies:
            return True
        is_new = placement.id not in self._waiting_since_s
        since_s = self._waiting_since_s.setdefault(placement.id, self._clock.monotonic())
        copies = self._table.mark_copies_used(
            placement.id, placement.source, placement.namespace, dependencies
        )
        for copy in copies:
            copy.needed_s = max(copy.needed_s, since_s)
        # The user might have changed a ConfigMap or Secret just before creating the pod, which
        # makes an existing copy outdated. Wait until every copy has been checked against the source
        # at least once since this placement started waiting.
        if any(copy.confirmed_s < since_s for copy in copies):
            if is_new:
                self._queue.add(placement.source)
            else:
                # This method is called again after every attempt to fetch the copies, even a failed
                # attempt. Delay the next fetch, so that a failing fetch is not retried in a busy
                # loop.
                self._queue.add_after(placement.source, RETRY_S)
            return False
        for copy, dependency in zip(copies, dependencies, strict=True):
            if copy.problem and not (copy.absent and dependency.optional):
                return rejections.reject_missing_dependency(placement, copy.problem)
        return True

    def prepare_added_copies(self, placement: Placement, annotations: Mapping[str, str]) -> bool:
        """Request the copies for a running delegate's new containers, and return whether to go on.

        A copy that cannot be made does not hold back a container. As in any pod, the kubelet then
        reports the missing object, and starts the container once the object exists.
        """
        if self.prepare_copies(placement, annotations) is False:
            return False
        self._waiting_since_s.pop(placement.id, None)
        return True

    def get_copy_failure_message(self, placement: Placement) -> str:
        """Return why the copies for a placement cannot be made now, or "" if nothing failed."""
        failures = (copy.failure for copy in self._table.list_used_copies(placement.id))
        return self._source_errors.get(placement.source) or next(filter(None, failures), "")

    def forget(self, placement: str) -> None:
        """Stop counting an ended placement as a user of its copies."""
        self._waiting_since_s.pop(placement, None)
        self._table.release(placement)

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None:
            return
        source, placement = event.owner
        if event.after is None or get_phase(event.after).ended:
            self.forget(placement)
        elif event.before is None:
            self._mark_used(event.after, source, placement)

    def _mark_used(self, pod: Pod, source: str, placement: str) -> None:
        """Mark the copies that are listed in a delegate's annotation as being in use.

        If the annotation cannot be parsed, all copies from that source in the namespace are kept.
        """
        metadata = pod.metadata
        dependencies = decode_copies_annotation(
            (metadata.annotations or {}).get(self._keys.copies_annotation, "")
        )
        if dependencies:
            self._waiting_since_s.pop(placement, None)
            self._table.mark_copies_used(placement, source, metadata.namespace, dependencies)
            self._queue.add(source)
        elif dependencies is None:
            self._table.mark_namespace_copies_used(placement, source, metadata.namespace)
            _logger.warning(
                "cannot parse annotation %s of pod %s/%s: keeping all ConfigMaps and Secrets "
                "that were copied from cluster %s into the pod's namespace",
                self._keys.copies_annotation,
                metadata.namespace,
                metadata.name,
                source,
            )

    async def _sync_source(self, source: str) -> float | None:
        """Delete one source's unused copies, and refresh a batch of its copies that are in use."""
        # Deleting a copy must not race with writing the same copy. This method does both in
        # sequence, and the work queue never runs it twice at once for the same source.
        await self._collector.delete_unused_copies(source)
        requested_s, copies = self._clock.monotonic(), self._table.get_source_copies(source)
        since_s = requested_s - POLL_S
        due = [(key, copy) for key, copy in copies.items() if copy.needs_refresh(since_s)]
        # Fill the batch with the copies that were requested longest ago. Otherwise, copies that
        # keep failing could fill every batch, and the other copies would never be refreshed.
        batch = dict(sorted(due, key=lambda item: item[1].requested_s)[:BATCH_SIZE])
        if not batch:
            return POLL_S if copies else None
        try:
            responses = await self._fetch(source, batch)
        except Unavailable as error:
            if self._source_errors.get(source) != str(error):
                _logger.warning(
                    "cannot fetch ConfigMaps and Secrets from cluster %s: %s", source, error
                )
            self._source_errors[source] = str(error)
            return RETRY_S
        self._source_errors.pop(source, None)
        await map_concurrently(
            functools.partial(self._apply, requested_s),
            zip(batch.items(), responses, strict=True),
        )
        for placement in dict.fromkeys(user for copy in batch.values() for user in copy.users):
            if placement in self._waiting_since_s:
                self._notify(placement)
        progress = any(copy.confirmed_s == requested_s for copy in batch.values())
        return 0.0 if progress else RETRY_S

    async def _fetch(
        self, source: str, copies: Mapping[CopyKey, CopyRecord]
    ) -> list[CopyContentResponse]:
        """Return the desired state of each copy, in the order of `copies`.

        It comes from the source, unless an object of this cluster overrides it
        (`CopyOverrideFinder`).

        Raises:
            Unavailable: The source does not respond.
        """
        present: dict[CopyKey, Metadata] = {}
        listed = {(key.namespace, key.kind) for key, copy in copies.items() if copy.version}
        for scope in sorted(listed):
            try:
                present |= await self._writer.list(*scope, source)
            except ClusterError:
                # Listing the copies of this namespace and kind failed. Skip the check below, which
                # detects copies that another client has modified.
                listed.discard(scope)
        for key, copy in copies.items():
            copy.requested_s = self._clock.monotonic()
            revision = _get_revision(present.get(key))
            if (key.namespace, key.kind) in listed and revision != copy.written:
                # Another client changed or deleted the copy, so it must be written again. Clear the
                # stored version, which makes the source send the object's full content.
                copy.version = ""
        overrides = await self._target_objects.find_overrides(copies)
        requests = [
            CopyContentRequest(copy.proxy_uid, key.namespace, key.kind, key.name, copy.version)
            for key, copy in copies.items()
            if key not in overrides
        ]
        responses: list[CopyContentResponse] = []
        if requests:
            responses = await request_batch(
                self._sealed, source, messages.TOPIC, requests, messages.response_decoder
            )
        from_source = iter(responses)
        return [overrides[key] if key in overrides else next(from_source) for key in copies]

    async def _apply(
        self,
        requested_s: float,
        copy_and_response: tuple[tuple[CopyKey, CopyRecord], CopyContentResponse],
    ) -> None:
        """Write or delete one copy according to the response of its source.

        A copy that is left unconfirmed here stays due, so it is requested again.
        """
        (key, copy), response = copy_and_response
        problem, absent = (
            response.text[:MAX_MESSAGE_LENGTH],
            response.state is CopyContentStatus.MISSING,
        )
        try:
            match response.state:
                case CopyContentStatus.FOUND if self._namespaces.is_disabled(key.namespace):
                    # The agent is giving up its access, so it could never delete a new copy.
                    problem = f"namespace {key.namespace} of the target is not enabled for mcs"
                case CopyContentStatus.FOUND:
                    written = await self._writer.write(key, extract_copy_content(response.content))
                    if isinstance(written, str):
                        problem = written
                    else:
                        copy.version, copy.written = response.version, _get_revision(written)
                case CopyContentStatus.MISSING if not copy.absent:
                    await self._writer.delete(key)
                    copy.version = ""
                case CopyContentStatus.LATER:
                    return
                case CopyContentStatus.UNKNOWN:
                    # Each request for a copy names one proxy that uses the object, and the source
                    # does not know that proxy. Either the source has not read the placement yet, or
                    # the proxy is gone. Increasing the count makes the next request name another
                    # proxy. Meanwhile, new delegates wait and running delegates keep the current
                    # copy.
                    copy.unknown_count += 1
                    if copy.confirmed_s < copy.needed_s:
                        return
                    problem, absent = copy.problem, copy.absent
        except ClusterError as error:
            if copy.failure != str(error):
                _logger.warning(
                    "cannot copy %s %s/%s: %s", key.kind, key.namespace, key.name, error
                )
            copy.failure = str(error)
            return
        copy.failure = ""
        if problem and not absent:
            # Do not reject the delegate yet, because a new RoleBinding may need a few seconds to
            # take effect.
            copy.refused_s = requested_s if copy.refused_s is None else copy.refused_s
            if requested_s < copy.refused_s + PERMISSION_WAIT_S:
                return
        else:
            copy.refused_s = None
        if problem and problem != copy.problem:
            _logger.info("%s", problem)
        copy.problem, copy.absent, copy.confirmed_s = problem, absent, requested_s
        if not copy.users:
            # The last delegate that used this copy ended while the copy was being fetched. Make the
            # garbage collector check the namespace, so that it deletes the unused copy.
            self._table.namespaces_to_collect.add(key.namespace)


def _get_revision(metadata: Metadata | None) -> tuple[str, str]:
    """Return the uid and resourceVersion, which change when an object is updated or recreated."""
    return (metadata.uid, metadata.resource_version) if metadata else ("", "")


def _describe(source: str) -> tuple[str, LogFields]:
    return f"copies of ConfigMaps and Secrets of {source}", {}
