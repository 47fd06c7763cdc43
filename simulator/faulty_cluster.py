"""A process's connection to its API server, with latency and injected faults.

Requests can fail before they are executed, responses can be lost, and watches can fail to start.
The connection stops while its process is paused, and ends when the process is killed.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Final, cast

from mcs.errors import Busy, ClusterError, Conflict, Expired, Unreachable
from mcs.kubernetes.kinds import PODS, Kind
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.ports import Cluster, WatchEvent
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.api_server.registry import Request
from mcs.testing.interception import Call, CallInterceptor
from simulator.active_faults import ActiveFaults
from simulator.process_instance import ProcessInstance
from simulator.process_log import ProcessObserver

_WRITES: Final = frozenset({"create", "patch", "delete"})


def connect_faulty_cluster(
    instance: ProcessInstance,
    api: MemoryCluster,
    faults: ActiveFaults,
    observer: ProcessObserver,
    process: str,
) -> Cluster:
    """Wrap an API server in the faulty connection that one process instance uses."""
    return cast(Cluster, _FaultyCluster(instance, api, faults, observer, process))


class _FaultyCluster(CallInterceptor):
    def __init__(
        self,
        instance: ProcessInstance,
        api: MemoryCluster,
        faults: ActiveFaults,
        observer: ProcessObserver,
        process: str,
    ) -> None:
        super().__init__(api)
        self._instance, self._api, self._faults = instance, api, faults
        self._observer, self._process = observer, process

    async def intercept(self, call: Call) -> Any:
        """Send a request that may fail before or after the API server executes it."""
        is_write = call.method in _WRITES
        error_before = self._draw_error(
            Conflict("the object has been modified", code=409) if is_write else None
        )
        error_after = self._draw_lost_response() if error_before is None else None
        if (
            _is_pod_creation(call)
            and (stored := self._faults.no_pods.get(self._api.name)) is not None
        ):
            self._faults.counts["pod not created"] += 1
            webhook_error = Unreachable('failed calling webhook "gone"', code=500)
            error_before, error_after = (
                (None, Unreachable("connection reset")) if stored else (webhook_error, None)
            )

        async def execute() -> Any:
            if error_before is not None:
                raise error_before
            response = await call.proceed()
            # Report the write even if its response is lost, because it has taken effect.
            if is_write:
                self._observer.on_object_write(self._process, self._api.name, _to_request(call))
            if error_after is not None:
                raise error_after
            return response

        if delay_s := self._draw_late_write_s(call):
            self._faults.counts["api write late"] += 1
            await self._instance.send_late(execute, delay_s)
            raise Unreachable("no answer in time")
        return await self._instance.request(execute)

    @asynccontextmanager
    async def watch(
        self, kind: Kind[Any], **options: Any
    ) -> AsyncIterator[AsyncIterator[WatchEvent[Any]]]:
        """Start a watch that may fail, and that delivers no events while the process is paused."""
        await self._instance.wait_until_running()
        await asyncio.sleep(self._instance.draw_latency_s())
        if (error := self._draw_error(Expired("too old resource version", code=410))) is not None:
            raise error
        async with self._api.watch(kind, **options) as events:
            yield self._relay_while_running(kind, events)

    async def _relay_while_running(
        self, kind: Kind[Any], events: AsyncIterator[WatchEvent[Any]]
    ) -> AsyncIterator[WatchEvent[Any]]:
        async for event in events:
            if max_s := self._faults.watch_delays_s.get((self._api.name, kind.name)):
                await asyncio.sleep(self._instance.random.uniform(0, max_s))
            await self._instance.wait_until_running()
            yield event

    def _draw_error(self, specific: ClusterError | None) -> ClusterError | None:
        """Choose the error with which a request fails, or return None if it succeeds.

        Args:
            specific: An additional possible error that only this kind of request can get.
        """
        random, rate = self._instance.random, self._faults.api.get(self._api.name, 0)
        if not rate or random.randrange(100) >= rate:
            return None
        errors: list[ClusterError] = [
            Unreachable("internal error", code=500),
            Busy("too many requests", retry_after_s=random.choice((1.0, 3.0))),
            Unreachable("connection refused"),
        ]
        if specific is not None:
            errors.append(specific)
        fault = random.choice(errors)
        self._faults.counts[f"api {type(fault).__name__}"] += 1
        return fault

    def _draw_late_write_s(self, call: Call) -> float:
        """Return how long after its timeout a request takes effect, or 0 if it is on time."""
        random, max_s = self._instance.random, self._faults.late_writes_s.get(self._api.name, 0)
        can_be_late = call.method in _WRITES and call.arguments[0] in {PODS, VOLUME_CLAIMS, VOLUMES}
        if not max_s or not can_be_late or _is_pod_creation(call) or random.random() < 0.5:
            return 0.0
        return random.uniform(0, max_s)

    def _draw_lost_response(self) -> ClusterError | None:
        """Return an error if the response is lost, which happens at a third of the failure rate."""
        random, rate = self._instance.random, self._faults.api.get(self._api.name, 0)
        if not rate or random.randrange(300) >= rate:
            return None
        self._faults.counts["api answer lost"] += 1
        return Unreachable("no answer in time")


def _is_pod_creation(call: Call) -> bool:
    """Return whether a call creates a pod, rather than a subresource such as a binding."""
    return (
        call.method == "create"
        and call.arguments[0] is PODS
        and not call.options.get("subresource")
    )


def _to_request(call: Call) -> Request:
    """Describe a write call as a `Request` for the checkers."""
    kind, *rest = call.arguments
    creates = call.method == "create"
    return Request(
        call.method,
        kind,
        call.options.get("namespace", ""),
        call.options.get("name", "") if creates else rest[0],
        call.options.get("subresource", ""),
        dict(rest[0]) if creates else None,
    )
