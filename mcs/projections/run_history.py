"""The creation times and durations of each workload's past pods, used to forecast waits.

No decision depends on this history, so it is part of snapshots but not of the digest.
"""

from __future__ import annotations

import re
from calendar import timegm
from typing import Final, NamedTuple, Protocol

import msgspec

from mcs.events.constraints import Constraints
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy
from mcs.quantities import Resources

MAX_WORKLOADS: Final = 1000
"""The number of workloads whose runs are kept."""
MAX_RUNS: Final = 64
"""The number of recent runs that are kept for each workload."""

_RANDOM: Final = "[bcdfghjklmnpqrstvwxz2456789]"
_GENERATED: Final = re.compile(rf"[0-9]+|{_RANDOM}{{5}}|{_RANDOM}{{8,10}}")
"""The suffixes that controllers append to their own name to name a pod.

These are numbers, and random characters without vowels (`rand.SafeEncodeString` in
k8s.io/apimachinery).
"""


class WorkloadKey(NamedTuple):
    """The identity of a workload, whose pods are expected to have similar durations."""

    source: str
    namespace: str
    owner: str
    requests: tuple[tuple[str, int], ...]


class _Pod(Protocol):
    source: str
    namespace: str
    name: str
    requests: Resources


def get_workload_key(pod: _Pod) -> WorkloadKey:
    """Return the key of the workload to which a pod belongs."""
    requests = tuple(sorted(pod.requests.items()))
    return WorkloadKey(pod.source, pod.namespace, guess_owner_name(pod.name), requests)


def guess_owner_name(pod_name: str) -> str:
    """Guess the name of a pod's controller by removing generated suffixes from the pod's name.

    For example, `train-x7k2p`, `train-3` and `train-28391820-x7k2p` all give `train`.
    """
    rest, _, last = pod_name.rpartition("-")
    while rest and _GENERATED.fullmatch(last):
        pod_name = rest
        rest, _, last = pod_name.rpartition("-")
    return pod_name


class WorkloadPastRuns(msgspec.Struct):
    """The creation times and durations of the most recently finished pods of one workload.

    The pods are in the order in which they ended.

    Attributes:
        kind: The workload.
        constraints: The node constraints of the last run.
        priority: The priority of the last run.
        created_s: The creation time of each pod, in Unix seconds.
        lengths_s: The duration of each run, in seconds.
    """

    kind: WorkloadKey
    constraints: Constraints
    priority: int = 0
    created_s: list[int] = []
    lengths_s: list[int] = []


class _Status(msgspec.Struct, rename="camel"):
    start_time: str = ""


_status = msgspec.json.Decoder(_Status)


class RunHistory:
    """The durations of finished pods by workload, least recently active workload first."""

    def __init__(self) -> None:
        self.kinds: dict[WorkloadKey, WorkloadPastRuns] = {}

    def record_run(self, proxy: Proxy, placement: Placement, now_s: int) -> None:
        """Record the creation time and duration of a pod that finished without being deleted."""
        created_s, started_s = parse_timestamp(proxy.created), get_start_time(placement)
        if created_s is None or started_s is None:
            return
        kind = get_workload_key(proxy)
        runs = self.kinds.pop(kind, None) or WorkloadPastRuns(kind, proxy.constraints)
        self.kinds[kind] = runs
        runs.constraints, runs.priority = proxy.constraints, proxy.priority
        # The creation time comes from the source cluster's clock, which might be ahead of the NATS
        # server's clock. If the creation time is in the future, use the current time instead.
        runs.created_s.append(min(created_s, now_s))
        runs.lengths_s.append(max(1, now_s - started_s))
        if len(runs.lengths_s) > MAX_RUNS:
            del runs.created_s[0], runs.lengths_s[0]
        if len(self.kinds) > MAX_WORKLOADS:
            del self.kinds[next(iter(self.kinds))]

    def dump(self) -> list[WorkloadPastRuns]:
        """Return the history's content for a snapshot, without copying the content."""
        return list(self.kinds.values())

    def restore(self, dumped: list[WorkloadPastRuns]) -> None:
        """Load the history of finished pods from a snapshot."""
        self.kinds = {each.kind: each for each in dumped}


def get_start_time(placement: Placement) -> int | None:
    """Return a delegate's `status.startTime` in Unix seconds, or None if it is unknown.

    The time comes from the clock of the target cluster.
    """
    if placement.seen is None:
        return None
    try:
        return parse_timestamp(_status.decode(placement.seen.status).start_time)
    except msgspec.DecodeError:
        return None


def parse_timestamp(time: str) -> int | None:
    """Return an RFC 3339 timestamp in UTC as Unix seconds, or None if it is invalid."""
    try:
        fields = time[:4], time[5:7], time[8:10], time[11:13], time[14:16], time[17:19]
        return timegm(tuple(map(int, fields)))
    except ValueError:
        return None
