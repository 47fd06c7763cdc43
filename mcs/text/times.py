"""The parser for every time that a user writes, such as `10m`, `yesterday` or `2026-12-25 18:41`.

docs/reference/times.md lists the accepted formats.
"""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from typing import Final

from mcs.durations import (
    DURATION_EXAMPLES,
    SECOND_NS,
    normalize_typed_text,
    quote_typed_text,
    sum_duration_terms_ns,
)
from mcs.errors import BadSettings

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
# A time at the end of the year 9999, the last year that `datetime` supports.
LATEST_NS: Final = 253_402_300_000 * SECOND_NS
_DAYS_AGO: Final = {"today": 0, "yesterday": 1}
_MONTHS: Final = (
    *("january", "february", "march", "april", "may", "june", "july"),
    *("august", "september", "october", "november", "december"),
)
_MONTH_NAME: Final = "|".join(f"{name}|{name[:3]}" for name in _MONTHS)
_WEEKDAY: Final = r"(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?"

# The following patterns match lower-case text. A date must not be followed by another digit.
_DATES: Final = tuple(
    re.compile(rf"{pattern}(?!\d)")
    for pattern in (
        r"(?P<word>today|yesterday)",
        r"(?P<year>\d{4})(?P<mark>[-/.])(?P<month>\d\d?)(?P=mark)(?P<day>\d\d?)",
        r"(?P<year>\d{4})[-/](?P<month>\d\d?)(?= [a-z]|$)",
        rf"{_WEEKDAY}(?:(?P<day>\d\d?) )?(?P<month>{_MONTH_NAME}) (?P<year>\d{{4}})",
        rf"{_WEEKDAY}(?P<month>{_MONTH_NAME}) (?P<day>\d\d?),? (?P<year>\d{{4}})",
    )
)
_CLOCK: Final = re.compile(
    r"(?:t|,? (?:at )?)?(?P<hour>\d\d?)(?=:| ?[ap]m\b)"
    r"(?::(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?)?"
    r"(?: ?(?P<half>[ap])m\b)?"
)
# Go programs print an abbreviation after the offset, as in `+0100 CET`. The offset is sufficient.
_OFFSET: Final = re.compile(
    r"(?:utc|gmt)? ?(?P<sign>[+-])(?P<hours>\d\d?)(?::?(?P<minutes>[0-5]\d))?(?: [a-z]{3,5})?"
)
_YEAR_LAST: Final = re.compile(r"\d\d?([-/.]) ?\d\d?\1 ?\d{2,4}\b")
# The `date` command prints the year last, as in `Fri Dec 25 18:41:00 UTC 2026`.
_DATE_COMMAND: Final = re.compile(
    rf"{_WEEKDAY}((?:{_MONTH_NAME}) \d\d?) (\d\d?:.*) (\d{{4}})", re.IGNORECASE
)
_UNIX_TIME: Final = re.compile(r"@(\d{1,10})(?:\.(\d{1,9}))?")
# Week dates, dates without hyphens, and unusual separators between the date and the time of day.
_RARE_ISO_8601: Final = re.compile(
    r"(?:\d{4}-?w\d\d(?:-?\d)?|\d{8})(?:$|[-t_ ]\d\d)|\d{4}-\d\d-\d\d[^\dt ]\d\d"
)


def parse_time_to_ns(text: str, now_s: float, zone: tzinfo = UTC) -> int:
    """Parse a time, or a duration before the Unix time `now_s`, into Unix nanoseconds.

    A time without a time zone is in `zone`. A date without a time of day means the start of that
    day. A time of day without a date means its latest occurrence that is not after `now_s`.

    Raises:
        BadSettings: The text is not a time, or is ambiguous.
    """
    try:
        time_ns = _parse_normalized_time(normalize_typed_text(text), int(now_s * 1e9), zone)
    except ValueError as cause:
        raise BadSettings(
            f"{quote_typed_text(text)} is not a valid time: {cause}. Use {DURATION_EXAMPLES}, "
            "or a time such as yesterday, 2026-12-25 or 2026-12-25T18:41:00Z"
        ) from None
    # No log is older than 1970, and later code cannot format a time after the year 9999.
    return min(max(0, time_ns), LATEST_NS)


def _parse_normalized_time(text: str, now_ns: int, zone: tzinfo) -> int:
    lower = text.lower()
    if lower == "now":
        return now_ns
    if match := _DATE_COMMAND.fullmatch(text):
        return _parse_normalized_time(match.expand(r"\1 \3 \2"), now_ns, zone)
    if match := _UNIX_TIME.fullmatch(text):
        return int(match[1] + (match[2] or "").ljust(9, "0"))
    if match := re.match(r"now ?- ?", lower):
        return now_ns - sum_duration_terms_ns(text[match.end() :] or text)
    if _RARE_ISO_8601.match(lower):
        return _parse_iso_8601(text, zone)
    if lower.isdecimal():
        raise ValueError("a number without a unit is ambiguous")
    if _YEAR_LAST.match(lower):
        raise ValueError("the order of day and month is ambiguous, so write the year first")
    day = next(filter(None, (pattern.match(lower) for pattern in _DATES)), None)
    clock = _CLOCK.match(lower, day.end() if day else 0)
    if last := clock or day:
        try:
            return _combine_date_and_clock(
                day, clock, _parse_zone(text[last.end() :], zone), now_ns
            )
        except ValueError as cause:
            try:
                return _parse_iso_8601(text, zone)
            except ValueError:
                raise cause from None
    return now_ns - sum_duration_terms_ns(text[:-4] if lower.endswith(" ago") else text)


def _parse_iso_8601(text: str, zone: tzinfo) -> int:
    """Parse the rarer forms of ISO 8601, such as `20261225T1841Z` and `2026-W52-5`."""
    try:
        moment = datetime.fromisoformat(text.upper())
    except ValueError:
        raise ValueError("it is not a valid ISO 8601 time") from None
    return _to_unix_ns(moment if moment.tzinfo else moment.replace(tzinfo=zone))


def _parse_zone(text: str, default: tzinfo) -> tzinfo:
    """Parse the text that follows a date or a time of day."""
    name = text.strip()
    if not name:
        return default
    if name.lower() in {"z", "utc", "gmt"}:
        return UTC
    if offset := _OFFSET.fullmatch(name.lower()):
        if int(offset["hours"]) > 23:
            raise ValueError(f"the offset {name} is 24 hours or more")
        size = timedelta(hours=int(offset["hours"]), minutes=int(offset["minutes"] or 0))
        return timezone(-size if offset["sign"] == "-" else size)
    if re.fullmatch(r"[A-Za-z_/]+", name):
        # An abbreviation such as CST or IST stands for different zones in different countries.
        raise ValueError(
            f"the time zone {name!r} is unknown, so write UTC or an offset like +01:00"
        )
    raise ValueError(f"{name!r} is neither a time of day nor a time zone")


def _combine_date_and_clock(
    day: re.Match[str] | None, clock: re.Match[str] | None, zone: tzinfo, now_ns: int
) -> int:
    today = datetime.fromtimestamp(now_ns // SECOND_NS, zone).date()
    time_of_day = _build_time_of_day(clock) if clock else time()
    # `datetime` has only microseconds, but mcs prints nanoseconds.
    fraction_ns = int(clock["fraction"][:9].ljust(9, "0")) if clock and clock["fraction"] else 0

    def combine(on: date) -> int:
        return _to_unix_ns(datetime.combine(on, time_of_day, zone)) + fraction_ns

    if day:
        return combine(_build_date(day.groupdict(), today))
    # Go back by a calendar day, which has 23 or 25 hours when daylight saving time changes.
    return combine(today) if combine(today) <= now_ns else combine(today - timedelta(days=1))


def _build_date(parts: dict[str, str], today: date) -> date:
    if word := parts.get("word"):
        return today - timedelta(days=_DAYS_AGO[word])
    month = parts["month"]
    if month.isalpha():
        month = str([name[:3] for name in _MONTHS].index(month[:3]) + 1)
    return date(int(parts["year"]), int(month), int(parts.get("day") or 1))


def _build_time_of_day(clock: re.Match[str]) -> time:
    hour = int(clock["hour"])
    if clock["half"]:
        if not 1 <= hour <= 12:
            raise ValueError("the hour must be from 1 to 12 with AM or PM")
        hour = hour % 12 + (12 if clock["half"] == "p" else 0)
    return time(hour, int(clock["minute"] or 0), int(clock["second"] or 0))


def _to_unix_ns(moment: datetime) -> int:
    return (moment - _EPOCH) // timedelta(microseconds=1) * 1000
