"""The expected waiting time of a pod that is not placed yet."""

from __future__ import annotations

import msgspec


class Forecast(msgspec.Struct, frozen=True, kw_only=True):
    """The expected time until a waiting pod is placed.

    A value is None if there are too few past runs to estimate it.

    Attributes:
        likely_s: The median, in seconds.
        within_s: The 90th percentile, in seconds.
    """

    likely_s: int | None = None
    within_s: int | None = None
