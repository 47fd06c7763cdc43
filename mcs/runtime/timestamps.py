"""Timestamps as Kubernetes writes them: RFC 3339 in UTC."""

from __future__ import annotations

from datetime import UTC, datetime


def timestamp(unix_s: float) -> str:
    """``metav1.MicroTime``: ``2026-09-01T12:00:00.123456Z``, always with six digits."""
    moment = datetime.fromtimestamp(unix_s, UTC)
    return moment.strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def meta_time(unix_s: float) -> str:
    """``metav1.Time``: ``2026-09-01T12:00:00Z``, whole seconds."""
    return timestamp(unix_s)[:19] + "Z"
