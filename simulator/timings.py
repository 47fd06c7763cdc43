"""The timeouts and intervals of a simulation run, which are much shorter than mcs's defaults."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.settings import LeaseSettings


class Timings(msgspec.Struct, frozen=True, kw_only=True):
    """The timeouts and intervals of mcs and of the simulator in one run.

    The first five attributes are fields of `mcs.events.decisions.Policy`.

    Attributes:
        lease: The settings for the leader election of agents.
        snapshot_every_s: The interval between two snapshots of a scheduler.
        quiet_s: The time without pending work after which the federation counts as settled.
        checks_per_comparison: The number of periodic checks between two comparisons of the active
            scheduler's state with the replay.
    """

    stuck_after_s: int
    grow_after_s: int
    grow_within_s: int
    backoff_s: int
    backoff_max_s: int
    lease: LeaseSettings
    snapshot_every_s: float
    quiet_s: float
    checks_per_comparison: int


ORDINARY: Final = Timings(
    stuck_after_s=8,
    grow_after_s=4,
    grow_within_s=30,
    backoff_s=3,
    backoff_max_s=12,
    lease=LeaseSettings(),
    snapshot_every_s=5.0,
    # This is long enough for Leases and heartbeats to be renewed.
    quiet_s=12.0,
    checks_per_comparison=2,
)
"""Timings with which every timeout can expire within a run of about a minute."""

SHORT: Final = Timings(
    stuck_after_s=2,
    grow_after_s=1,
    grow_within_s=6,
    backoff_s=2,
    backoff_max_s=6,
    lease=LeaseSettings(duration_s=6, renew_s=4.0, retry_s=2.0),
    snapshot_every_s=15.0,
    quiet_s=1.0,
    checks_per_comparison=8,
)
"""Timings with which a pod can try four clusters within half a minute."""
