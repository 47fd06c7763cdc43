"""Explanations for why a stand-in is not ready, which the proxy shows in its `Ready` condition."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

from mcs.errors import ClusterError, Unavailable
from mcs.kubernetes.kinds import PODS
from mcs.networking.stand_ins import STAND_IN_CONTAINER, StandIn
from mcs.ports import Cluster, HttpRequest
from mcs.stand_in import PROBLEM_PREFIX

LOG_TIMEOUT_S: Final = 5.0
_LOG_OPTIONS: Final = f"?container={STAND_IN_CONTAINER}&tailLines=1&limitBytes=1024"


async def diagnose_stand_in(cluster: Cluster, namespace: str, stand_in: StandIn) -> str:
    """Return the cause and the remedy for a stand-in that is not ready, or "" if none is known.

    A running stand-in logs why it fails its readiness probe. The log is its only way to report a
    cause, because it has no credentials.
    """
    if stand_in.waiting_reason:
        return (
            f"its stand-in pod cannot start ({stand_in.waiting_reason}). For details, run: "
            f"{format_describe_command(namespace, stand_in)}"
        )
    line = await _read_last_log_line(cluster, namespace, stand_in) if stand_in.addresses else ""
    return line.removeprefix(PROBLEM_PREFIX) if line.startswith(PROBLEM_PREFIX) else ""


def format_describe_command(namespace: str, stand_in: StandIn) -> str:
    """Return the kubectl command that shows the state and the Events of a stand-in."""
    return f"kubectl describe pod --namespace {namespace} {stand_in.name}"


async def _read_last_log_line(cluster: Cluster, namespace: str, stand_in: StandIn) -> str:
    request = HttpRequest("GET", PODS.path(namespace, stand_in.name, "log") + _LOG_OPTIONS)
    body = b""
    with contextlib.suppress(ClusterError, Unavailable, TimeoutError):
        async with asyncio.timeout(LOG_TIMEOUT_S):
            exchange = await cluster.exchange(request)
            try:
                while data := await exchange.read():
                    body += data
            finally:
                await exchange.close()
    return body.decode(errors="replace").strip()
