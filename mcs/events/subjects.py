"""The NATS subjects of the log, and of requests between agents and schedulers.

mcs.obs.<cluster>.<channel>           cluster, capacity, proxy or delegate.<source>
mcs.obs._clock                        clock ticks
mcs.obs._operator.<verb>              commands of operators
mcs.dec.<target>.<source>             decisions, with `_` for no target or no source
mcs.stored.<target>.<source>          a copy of each stored decision, for subscribers
mcs.ctl.<recipient>.<sender>.<topic>  requests (core NATS, not stored)
mcs.in.<recipient>.<sender>.<topic>   a request as it arrives in the recipient's account
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from mcs.errors import BadName, BadSubject
from mcs.names import CLOCK, NO_CLUSTER, OPERATOR, parse_cluster_name

OBSERVATIONS: Final = "mcs.obs.>"
DECISIONS: Final = "mcs.dec.>"
STORED_DECISIONS: Final = "mcs.stored.>"
TICKS: Final = f"mcs.obs.{CLOCK}"
GLOBAL_DECISIONS: Final = f"mcs.dec.{NO_CLUSTER}.{NO_CLUSTER}"
"""The subject of decisions that concern every cluster."""

CLUSTER: Final = "cluster"
CAPACITY: Final = "capacity"
PROXY: Final = "proxy"
SCHEDULER: Final = "_scheduler"
"""The name that stands for the schedulers in the subject of a request."""
_DELEGATE: Final = "delegate."
_INCOMING: Final = "mcs.in."
_CHANNELS: Final = {CLUSTER, CAPACITY, PROXY}


def delegate_channel(source: str) -> str:
    """Return the channel on which a target reports the delegates of a source."""
    return _DELEGATE + source


def delegate_source(channel: str) -> str | None:
    """Return the source cluster of a delegate channel, or None for any other channel."""
    return channel.removeprefix(_DELEGATE) if channel.startswith(_DELEGATE) else None


def observation(cluster: str, channel: str) -> str:
    """Return the subject of a cluster's channel."""
    return f"mcs.obs.{cluster}.{channel}"


def build_operator_subject(verb: str) -> str:
    """Return the subject of an operator's command."""
    return f"mcs.obs._operator.{verb}"


def decision(target: str = "", source: str = "") -> str:
    """Return the NATS subject for decisions about a target and a source cluster.

    Either name can be empty.
    """
    return f"mcs.dec.{target or NO_CLUSTER}.{source or NO_CLUSTER}"


def build_request_subject(asked: str, asker: str, what: str) -> str:
    """Return the NATS subject on which an agent or a scheduler sends a request.

    Args:
        asked: The recipient, which is a cluster or `SCHEDULER`.
        asker: The sender.
        what: The topic of the request.
    """
    return f"mcs.ctl.{asked}.{asker}.{what}"


def get_request_sender(control: str) -> str:
    """Return the sender of a request, given the request's subject."""
    return control.split(".")[3]


def to_incoming_request_subject(control: str) -> str:
    """Convert a request's subject to the subject on which the recipient's account receives it.

    This applies to a cluster that has its own NATS account. The subject differs from the sender's
    because an account cannot import and export the same subject.
    """
    return control.replace("mcs.ctl.", _INCOMING, 1)


def to_outgoing_request_subject(incoming: str) -> str:
    """Convert the subject on which a request arrived back to the subject that the sender used.

    This is the inverse of `incoming`. Any other subject is returned unchanged.
    """
    return (
        incoming.replace(_INCOMING, "mcs.ctl.", 1) if incoming.startswith(_INCOMING) else incoming
    )


@lru_cache(maxsize=4096)
def parse_observation(subject: str) -> tuple[str, str]:
    """Return the cluster and channel of an observation's subject.

    The channel of a clock tick is empty.

    Raises:
        BadSubject: The subject does not belong to OBSERVATIONS.
    """
    mcs, obs, writer, channel = (*subject.split(".", 3), "", "", "", "")[:4]
    if (mcs, obs) != ("mcs", "obs") or not all(subject.split(".")):
        raise BadSubject(f"{subject!r} is not a subject of OBSERVATIONS")
    if writer == CLOCK and not channel:
        return writer, channel
    if writer == OPERATOR and channel and "." not in channel:
        return writer, channel
    try:
        parse_cluster_name(writer)
        if channel not in _CHANNELS:
            parse_cluster_name(delegate_source(channel) or "")
    except BadName as error:
        raise BadSubject(f"{subject!r} does not name a valid cluster and channel") from error
    return writer, channel


def parse_decision(subject: str) -> tuple[str, str]:
    """Return the target and source of a decision's subject, each empty if there is none.

    Raises:
        BadSubject: The subject does not have the form `mcs.dec.<target>.<source>`.
    """
    parts = subject.split(".")
    if len(parts) != 4 or parts[:2] != ["mcs", "dec"] or not all(parts):
        raise BadSubject(f"{subject!r} is not a subject of DECISIONS")
    target, source = (("" if part == NO_CLUSTER else part) for part in parts[2:])
    return target, source


def is_heartbeat(subject: str) -> bool:
    """Return whether a subject carries only liveness events, such as heartbeats and ticks.

    Joins and shutdowns of agents share the subject of the heartbeats.
    """
    return subject == TICKS or subject.endswith(f".{CLUSTER}")


def matches(pattern: str, subject: str) -> bool:
    """Return whether a subject matches a pattern with NATS wildcards.

    An empty pattern matches every subject.
    """
    if not pattern or pattern == subject:
        return True
    pattern_tokens, tokens = pattern.split("."), subject.split(".")
    for index, expected in enumerate(pattern_tokens):
        if expected == ">":
            return index < len(tokens)
        if index >= len(tokens) or expected not in ("*", tokens[index]):
            return False
    return len(pattern_tokens) == len(tokens)


# Earlier releases used these names, which must stay importable.
asker = get_request_sender
control = build_request_subject
control_of = to_outgoing_request_subject
incoming = to_incoming_request_subject
operator = build_operator_subject
