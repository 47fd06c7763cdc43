"""Counters of what controllers do, skip and drop, for metrics: one set for the whole process.

Plain numbers and no Prometheus client: commands that read the log use these services too. An agent
shows the counters at ``/metrics`` (``mcs.adapters.process.metrics``, which describes each).
"""

from __future__ import annotations

from collections import Counter
from typing import Final, Literal

Name = Literal[
    "workqueue_retries",
    "append_retries",
    "frames_skipped",
    "frames_missing",
    "events_dropped",
    "objects_skipped",
    "gateway_bytes",
]

COUNTERS: Final[Counter[tuple[Name, str]]] = Counter()
"""By name and the value of its one label: ``COUNTERS["workqueue_retries", "executor"] += 1``."""
