"""The expected waiting time of a pod that is not placed yet."""

from __future__ import annotations

from enum import StrEnum

import msgspec


class NoForecastCause(StrEnum):
    """A reason, other than too few past runs, why a pod has no forecast.

    Attributes:
        CANNOT_START: The pod would not be placed even if no other pod were running.
        UNPREDICTABLE_PODS: The pod needs the capacity of services or of unmanaged pods.
        TOO_FAR_AHEAD: Other pods came first for as long as the simulations ran.
        WAITS_FOR_GROUP: The pod cannot start until the running members of its group have left.
    """

    CANNOT_START = "cannot-start"
    UNPREDICTABLE_PODS = "unpredictable-pods"
    TOO_FAR_AHEAD = "too-far-ahead"
    WAITS_FOR_GROUP = "waits-for-group"


class Forecast(msgspec.Struct, frozen=True, kw_only=True):
    """The expected time until a waiting pod is placed.

    A time is None if it cannot be estimated.

    Attributes:
        likely_s: The median, in seconds.
        within_s: The 90th percentile, in seconds.
        cause: The reason why both times are None. It is unset if too few pods have finished.
    """

    likely_s: int | None = None
    within_s: int | None = None
    cause: NoForecastCause | msgspec.UnsetType = msgspec.UNSET
