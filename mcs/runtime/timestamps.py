"""Formatting of Kubernetes timestamps, which use RFC 3339 in UTC."""

from __future__ import annotations

from datetime import UTC, datetime


def format_metav1_micro_time(unix_s: float) -> str:
    """Format a Unix time as a `metav1.MicroTime`, such as `2026-09-01T12:00:00.123456Z`."""
    time = datetime.fromtimestamp(unix_s, UTC)
    return time.strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def format_metav1_time(unix_s: float) -> str:
    """Format a Unix time as a `metav1.Time` in whole seconds, such as `2026-09-01T12:00:00Z`."""
    return format_metav1_micro_time(unix_s)[:19] + "Z"


def measure_age_s(created: str | None, now_s: float) -> float:
    """Return the seconds from a `creationTimestamp` to a Unix time, or 0 without a timestamp."""
    return now_s - datetime.fromisoformat(created).timestamp() if created else 0.0
