"""Resolves the times that users type into the web UI, in the time zone that they have chosen."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable, Mapping
from datetime import UTC, timedelta, timezone, tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import msgspec

from mcs.errors import BadSettings
from mcs.log.points_in_time import PointInTimeKind, parse_point_in_time
from mcs.query.cached_history import CachedHistory


async def resolve_typed_time(
    get_history: Callable[[], Awaitable[CachedHistory]], query: Mapping[str, str]
) -> bytes:
    """Convert a time that the user typed to Unix time, and return JSON with `time_ms` and `is_now`.

    A time outside the range of the event log is accepted, because a usage period may begin before
    the log does.

    Args:
        get_history: A function that returns the history of the log.
        query: The `text`, which can be any value of `--at`, the IANA name `tz` of the time zone,
            and the zone's current `offset` from UTC in minutes. The default zone is UTC.

    Raises:
        BadSettings: The text or the time zone is invalid.
        NoSuchMoment: The text is a position that the log does not contain.
    """
    history, text = await get_history(), query.get("text", "")
    zone = _load_zone(query["tz"], query.get("offset", "")) if query.get("tz") else UTC
    now_ns = (await history.locate("")).time_ns
    parsed = parse_point_in_time(text, now_ns / 1e9, zone)
    if parsed is None:
        time_ns = now_ns
    elif parsed.by is PointInTimeKind.TIME:
        time_ns = parsed.number
    else:
        time_ns = (await history.locate(text)).time_ns
    return msgspec.json.encode({"time_ms": time_ns // 1_000_000, "is_now": parsed is None})


def _load_zone(name: str, offset_minutes: str) -> tzinfo:
    with contextlib.suppress(ZoneInfoNotFoundError, ValueError, OSError):
        return ZoneInfo(name)
    # Browsers report some zones under old names, such as Asia/Calcutta, which a minimal
    # installation of the time zone database lacks. Use the offset that the browser has computed.
    with contextlib.suppress(ValueError, OverflowError):
        return timezone(timedelta(minutes=int(offset_minutes)))
    raise BadSettings(f"the time zone {name!r} is unknown: use UTC or a name such as Europe/Berlin")
