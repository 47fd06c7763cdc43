"""Error messages for names that do not exist, with suggestions for the intended name."""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Sequence
from typing import Final

from mcs.projections.state import State
from mcs.query.errors import NotInLog
from mcs.query.get.request import split_node_name

_MAX_SUGGESTIONS: Final = 3
# Limit the input of the search for similar names, because difflib takes several seconds to compare
# 100,000 names.
_MAX_COMPARED_NAMES: Final = 2000
_MAX_COMPARED_LENGTH: Final = 253


def find_similar_names(name: str, known: Iterable[str]) -> list[str]:
    """Return a few known names that contain `name`, or else a few names that resemble it."""
    names = sorted(set(known))
    if containing := [each for each in names if name in each]:
        return containing[:_MAX_SUGGESTIONS]
    if len(names) > _MAX_COMPARED_NAMES:
        # There are too many names to compare. If `name` has one typing error, either its first or
        # its second half is correct, so compare only the names that share one of the halves.
        start, end = name[: len(name) // 2], name[len(name) // 2 :]
        names = [each for each in names if each.endswith(end)] + [
            each for each in names if each.startswith(start) and not each.endswith(end)
        ]
    return difflib.get_close_matches(
        name[:_MAX_COMPARED_LENGTH], names[:_MAX_COMPARED_NAMES], n=_MAX_SUGGESTIONS
    )


def suggest_names(names: Sequence[str]) -> str:
    """Format a suggestion for an error message, such as `did you mean a, b or c?`."""
    choices = " or ".join(filter(None, (", ".join(names[:-1]), names[-1])))
    return f"did you mean {choices}?"


def join_first_names(names: Sequence[str]) -> str:
    """Join the first few names with commas, and count the remaining names."""
    more = len(names) - _MAX_SUGGESTIONS
    return ", ".join(names[:_MAX_SUGGESTIONS]) + (f" and {more:,} more" if more > 0 else "")


def describe_missing_name(kind: str, name: str, known: Iterable[str], where: str) -> str:
    """Return the error message for an unknown node or cluster, which suggests similar names."""
    similar = find_similar_names(name, known)
    remedy = suggest_names(similar) if similar else f"see `mcs get {kind}s`"
    return f"there is no {kind} {name}{where}: {remedy}"


def format_time_phrase(at: str) -> str:
    """Return the phrase that mentions `--at` in an error message, or "" if `at` is empty."""
    return f" at the time that --at {at} selects" if at else ""


def require_cluster(state: State, name: str, at: str = "") -> None:
    """Check that a cluster exists, unless the name is empty.

    Raises:
        NotInLog: The cluster has never joined the federation.
    """
    members = state.membership.members
    if name and name not in members:
        raise NotInLog(describe_missing_name("cluster", name, members, format_time_phrase(at)))


def describe_missing_node(state: State, text: str, cluster: str, at: str) -> str:
    """Return the error message for an unknown node, or an empty string if the node exists.

    Args:
        state: The state in which to look for the node.
        text: The node, as `NAME` or `CLUSTER/NAME`.
        cluster: The value of `--cluster`.
        at: The value of `--at`.
    """
    prefix, name = split_node_name(text)
    cluster, nodes = prefix or cluster, state.inventory.nodes
    owners = sorted(each for each in nodes if name in nodes[each])
    if cluster in owners or (owners and not cluster):
        return ""
    where = (f" in cluster {cluster}" if cluster else "") + format_time_phrase(at)
    if owners:
        return f"there is no node {name}{where}: use --cluster {owners[0]}, which has that node"
    known = (node for each in nodes if cluster in {"", each} for node in nodes[each])
    return describe_missing_name("node", name, known, where)
