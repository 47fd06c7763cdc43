"""Measurement of API server requests, and of the CPU and memory usage of processes."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping

import msgspec

from bench.kubernetes_client import AdminClient
from tools.federation import Federation
from tools.process.processes import Process
from tools.servers.nats import NatsServer

_LABEL = re.compile(r'(\w+)="([^"]*)"')
_WRITES = {"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
RequestCounts = Counter[str]
"""The number of requests by verb and resource, such as `create pods/binding`."""


async def read_write_counts(client: AdminClient) -> RequestCounts:
    """Return the write requests that an API server has served for all clients, from its metrics."""
    counts: RequestCounts = Counter()
    for line in (await client.ask("GET", "/metrics")).decode().splitlines():
        if not line.startswith("apiserver_request_total{"):
            continue
        labels = dict(_LABEL.findall(line))
        if verb := _WRITES.get(labels["verb"]):
            resource = "/".join(filter(None, (labels["resource"], labels["subresource"])))
            counts[f"{verb} {resource}"] += int(float(line.rpartition(" ")[2]))
    return counts


async def read_webhook_totals(client: AdminClient) -> tuple[float, int]:
    """Return the API server's total time in mutating webhooks in seconds, and the call count."""
    total, count = 0.0, 0
    prefix = "apiserver_admission_webhook_admission_duration_seconds_"
    for line in (await client.ask("GET", "/metrics")).decode().splitlines():
        if line.startswith(f"{prefix}sum") and 'type="admit"' in line:
            total += float(line.rpartition(" ")[2])
        if line.startswith(f"{prefix}count") and 'type="admit"' in line:
            count += int(float(line.rpartition(" ")[2]))
    return total, count


class ProcessUsage(msgspec.Struct, frozen=True):
    """The CPU time (in seconds) and resident memory (in MiB) of a process."""

    cpu_s: float
    rss_mib: float


def list_processes(federation: Federation) -> dict[str, Process]:
    """Return all processes of a federation, by name."""
    assert isinstance(federation.nats, NatsServer), "only a single NATS server can be measured"
    named: dict[str, Process] = {"mcs scheduler": federation.scheduler, "nats": federation.nats}
    named |= {f"mcs agent {name}": agent for name, agent in federation.agents.items()}
    for name, plane in federation.planes.items():
        named |= {f"{part} {name}": process for part, process in plane.processes.items()}
    return named


def read_usage(processes_by_name: Mapping[str, Process]) -> dict[str, ProcessUsage]:
    """Return the CPU time since its start and the current memory of each process."""
    return {
        name: ProcessUsage(process.cpu_seconds(), process.rss_bytes() / 2**20)
        for name, process in processes_by_name.items()
    }


class UsageMeter:
    """A meter for the resource usage of a federation's processes, which starts on creation."""

    def __init__(self, federation: Federation) -> None:
        self._processes = list_processes(federation)
        self._before = read_usage(self._processes)

    def read(self) -> dict[str, ProcessUsage]:
        """Return each process's CPU time since the meter was created, and its current memory."""
        now = read_usage(self._processes)
        return {
            name: ProcessUsage(now[name].cpu_s - self._before[name].cpu_s, now[name].rss_mib)
            for name in self._processes
        }


def sum_counts(counters: Iterable[RequestCounts]) -> RequestCounts:
    """Return the sum of several request counters."""
    result: RequestCounts = Counter()
    for counter in counters:
        result.update(counter)
    return result
