"""The list of claims that commands print when they take a cluster out of service."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from mcs.text.styled_text import replace_control_characters

_MAX_LISTED: Final = 10


class RemoteClaimName(NamedTuple):
    """A claim of a source, and the target that stores its data."""

    source: str
    namespace: str
    name: str
    target: str


def format_remote_claims(claims: Iterable[RemoteClaimName]) -> str:
    """Format up to `_MAX_LISTED` claims as indented lines, each preceded by a line break."""
    unique = sorted(set(claims))
    lines = [
        f"{each.namespace}/{each.name} of {each.source}, stored in {each.target}"
        for each in unique[:_MAX_LISTED]
    ]
    if len(unique) > _MAX_LISTED:
        lines.append(f"and {len(unique) - _MAX_LISTED} more (see `mcs get claims -A`)")
    return "".join(f"\n  {replace_control_characters(line)}" for line in lines)
