"""The time after which a deleted remote pod loses the Services and the identity of its source.

A deleted proxy stays until its target reports the end of the delegate. A target must not be able to
keep its access by withholding that report.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from mcs.kubernetes.kinds import Metadata

OVERDUE_S: Final = 60.0
"""How long a pod keeps its access after the end of its grace period."""


def parse_deadline_s(metadata: Metadata) -> float | None:
    """Return the Unix time at which the grace period of a deleted pod ends, or else None."""
    deadline = metadata.deletion_timestamp
    return datetime.fromisoformat(deadline).timestamp() if deadline else None


def is_overdue(deadline_s: float | None, now_s: float) -> bool:
    """Return whether a proxy whose grace period ends at `deadline_s` has lost its access."""
    return deadline_s is not None and now_s > deadline_s + OVERDUE_S
