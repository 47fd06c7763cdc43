"""Keeps one object that a controller cannot handle from stopping an informer, and so the agent."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator
from typing import Any, Final

from mcs.kubernetes.kinds import Kind, Metadata
from mcs.runtime.counters import COUNTERS

_logger: Final = logging.getLogger(__name__)


@contextlib.contextmanager
def isolated(kind: Kind[Any], item: Metadata) -> Iterator[None]:
    """Skip the object, log the error and count it, if the block raises any."""
    try:
        yield
    except Exception:  # whatever users write into an object must not end an agent (I8)
        COUNTERS["objects_skipped", kind.plural] += 1
        name = f"{item.namespace}/{item.name}".lstrip("/")
        _logger.exception("%s %s is skipped: unexpected error, a bug in mcs", kind.name, name)
