"""Process-wide counters of the work that controllers do, retry, skip and drop.

The counters are plain integers, because CLI commands use the same code and do not need a Prometheus
client. An agent exposes them at `/metrics`. `mcs.adapters.process.metrics` describes each counter.
"""

from __future__ import annotations

from collections import Counter
from typing import Final, Literal

CounterName = Literal[
    "workqueue_retries",
    "append_retries",
    "frames_skipped",
    "frames_missing",
    "events_dropped",
    "objects_skipped",
    "gateway_bytes",
    "service_connections_refused",
    "tunnel_sent_bytes",
    "tunnel_received_bytes",
    "tunnel_connections",
    "tunnel_resets",
    "tunnel_refusals",
    "tunnel_limit_refusals",
    "tunnel_lost_connections",
    "dns_queries",
]

COUNTERS: Final[Counter[tuple[CounterName, str]]] = Counter()
"""The counts by counter name and label value, as in `COUNTERS["workqueue_retries", "executor"]`."""
