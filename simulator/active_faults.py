"""The currently active faults, which the fault injector sets and the connections read."""

from __future__ import annotations

import asyncio
from collections import Counter


class ActiveFaults:
    """The failure rates and delays that currently apply to the simulated connections.

    Attributes:
        appends: The percentage of appends that fail, by process.
        delivery_s: The maximum delay of the messages that are read from the log, by process.
        losses: The percentage of NATS messages that are lost, duplicated or delayed, by process.
        silent_until: The time until which all NATS traffic is dropped, by process.
        requests: The percentage of requests between processes that are lost or duplicated.
        lost_requests: Whether all requests to other processes are lost, by process.
        api: The percentage of API server requests that fail, by cluster.
        late_writes_s: The maximum delay of the writes that time out, by cluster.
        watch_delays_s: The maximum delay of each watch event, by cluster and name of the kind.
        no_pods: The clusters in which requests to create a pod fail. The value says whether the pod
            is created despite the error.
        counts: How often each kind of fault has occurred. The keys are stored in campaign journals.
    """

    def __init__(self) -> None:
        self.appends: dict[str, int] = {}
        self.delivery_s: dict[str, float] = {}
        self.losses: dict[str, int] = {}
        self.silent_until: dict[str, float] = {}
        self.requests = 0
        self.lost_requests: dict[str, bool] = {}
        self.api: dict[str, int] = {}
        self.late_writes_s: dict[str, float] = {}
        self.watch_delays_s: dict[tuple[str, str], float] = {}
        self.no_pods: dict[str, bool] = {}
        self.counts: Counter[str] = Counter()

    def remaining_silence_s(self, process: str) -> float:
        """Return for how many more seconds all traffic between a process and NATS is dropped."""
        if process not in self.silent_until:
            return 0.0
        return max(0.0, self.silent_until[process] - asyncio.get_running_loop().time())

    def clear(self) -> None:
        """End all faults."""
        self.appends.clear()
        self.delivery_s.clear()
        self.losses.clear()
        self.silent_until.clear()
        self.requests = 0
        self.lost_requests.clear()
        self.api.clear()
        self.late_writes_s.clear()
        self.watch_delays_s.clear()
        self.no_pods.clear()
