"""Periodic checks whether the relays can reach the remote pods behind this relay's stand-ins.

The pods of one target share their requests, so the cost barely grows with the number of stand-ins.
The checks travel through the same tunnel as the connections of clients.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

import msgspec

from mcs.errors import Refused, Unavailable
from mcs.ports import Clock
from mcs.relay.delegate_ports import (
    CHECK_TOPIC,
    MAX_CHECKED_PODS,
    NO_DELEGATE,
    NOT_READY,
    REACHABLE,
    UNTESTED,
    PodCheck,
    ReachabilityRequest,
)
from mcs.relay.fixed_answer import read_answer
from mcs.runtime.workqueue import WorkQueue
from mcs.tunnel.tunnels import Tunnels

CHECK_INTERVAL_S: Final = 5.0
# The interval while the target is still testing a pod, or has not yet seen its address.
QUICK_INTERVAL_S: Final = 0.2
MAX_QUICK_CHECKS: Final = 25
# The interval while the target does not respond. Its pods get no traffic until a check succeeds.
OUTAGE_INTERVAL_S: Final = 1.0
CHECK_TIMEOUT_S: Final = 10.0
WORKERS: Final = 16
_MAX_ANSWER_BYTES: Final = 4096
_MAX_REFUSAL_LENGTH: Final = 300


@dataclass(eq=False)
class CheckedPod:
    """A remote pod whose reachability is checked.

    Attributes:
        check: The proxy and the ports to check.
        problem: The cause and the remedy, "" if the pod is reachable, or None before any result.
        changed: Set whenever `problem` changes.
        quick_checks: The number of checks that were made early for this pod.
    """

    check: PodCheck
    problem: str | None = None
    changed: asyncio.Event = field(default_factory=asyncio.Event)
    quick_checks: int = 0

    def set_problem(self, problem: str) -> None:
        """Record the result of a check."""
        if problem != self.problem:
            self.problem = problem
            self.changed.set()


class ReachabilityChecker:
    """A client that requests the reachability of remote pods from the relays of their targets."""

    def __init__(self, tunnels: Tunnels, clock: Clock) -> None:
        self._tunnels = tunnels
        # The values of the inner dicts are unused. Unlike sets, dicts have a reproducible order.
        self._pods: dict[str, dict[CheckedPod, None]] = {}
        self._queue = WorkQueue(self._check_target, clock, name="reachability", workers=WORKERS)

    async def run(self) -> None:
        """Check the pods until cancelled."""
        await self._queue.run()

    @contextlib.contextmanager
    def track(self, target: str, pod: CheckedPod) -> Iterator[None]:
        """Keep `pod.problem` up to date while the context is open."""
        pods = self._pods.setdefault(target, {})
        pods[pod] = None
        self._queue.add(target)
        try:
            yield
        finally:
            del pods[pod]

    async def _check_target(self, target: str) -> float | None:
        pods = [*self._pods[target]]
        is_undecided = False
        for start in range(0, len(pods), MAX_CHECKED_PODS):
            batch = pods[start : start + MAX_CHECKED_PODS]
            try:
                results = await self._request_with_retry(target, batch)
            except Refused as error:
                # A relay at its connection limit still serves its open connections. Making all pods
                # unready would turn an overload into an outage.
                cause = " ".join(str(error).split())[:_MAX_REFUSAL_LENGTH]
                for pod in batch:
                    if pod.problem is None:
                        pod.set_problem(f"a relay refuses connections to cluster {target}: {cause}")
                continue
            except (Unavailable, TimeoutError):
                for pod in pods[start:]:
                    pod.set_problem(
                        f"the relay of cluster {target} does not respond. Check that its "
                        f"Deployment mcs-relay runs, and that both clusters can reach NATS"
                    )
                return OUTAGE_INTERVAL_S
            for pod, result in zip(batch, results, strict=True):
                if result in {UNTESTED, NO_DELEGATE} and pod.quick_checks < MAX_QUICK_CHECKS:
                    pod.quick_checks += 1
                    is_undecided = True
                elif result != UNTESTED:
                    pod.set_problem(_explain(target, result))
        if not pods:
            return None
        return QUICK_INTERVAL_S if is_undecided else CHECK_INTERVAL_S

    async def _request_with_retry(self, target: str, pods: Sequence[CheckedPod]) -> list[int]:
        """Request a check, and repeat it once, because just one replica may have failed."""
        with contextlib.suppress(Unavailable, TimeoutError):
            return await self._request(target, pods)
        return await self._request(target, pods)

    async def _request(self, target: str, pods: Sequence[CheckedPod]) -> list[int]:
        request = msgspec.msgpack.encode(ReachabilityRequest(tuple(pod.check for pod in pods)))
        async with asyncio.timeout(CHECK_TIMEOUT_S):
            connection = await self._tunnels.open(target, CHECK_TOPIC, request)
            answer = await read_answer(connection, _MAX_ANSWER_BYTES)
        with contextlib.suppress(msgspec.DecodeError):
            if len(results := msgspec.msgpack.decode(answer, type=list[int])) == len(pods):
                return results
        raise Unavailable(f"the relay of cluster {target} sent an invalid answer")


def _explain(target: str, result: int) -> str:
    if result == REACHABLE:
        return ""
    if result == NOT_READY:
        return f"the pod is not ready in cluster {target}. Check its state in that cluster"
    if result < 0:
        return (
            f"the relay of cluster {target} finds no running pod with an address of its own. Check "
            f"the state of the pod in that cluster"
        )
    return (
        f"the relay of cluster {target} cannot connect to port {result} of the pod. In that "
        f"cluster, add a NetworkPolicy that allows ingress from the pods of mcs-relay"
    )
