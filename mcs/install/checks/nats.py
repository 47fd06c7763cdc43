"""Checks of nats-server and of its streams."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from mcs.install.checks.check import Check, Problem, kubectl, missing_context

SOON_DAYS: Final = 30.0
FULL: Final = 0.95
NEARLY_FULL: Final = 0.8


class Disk(msgspec.Struct, frozen=True):
    """Space for streams in bytes, of a server or an account."""

    name: str
    used: int
    limit: int


class NatsFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What was read of nats-server.

    ``error``: why there is no connection; ``refused``: the server answers, but does not accept this
    user. ``is_open``: it needs no login. ``unsuitable``: why mcs cannot use it. ``certificates``:
    the days until each expires, by owner. ``missing`` and ``different``: streams that do not exist,
    and settings of streams that are not those of mcs. ``context``: that of its cluster.
    """

    error: str = ""
    refused: bool = False
    is_open: bool = False
    unsuitable: str = ""
    certificates: Mapping[str, float] = {}
    disks: tuple[Disk, ...] = ()
    missing: tuple[str, ...] = ()
    different: tuple[str, ...] = ()
    context: str = missing_context("NATS")


def _answers(facts: NatsFacts) -> Iterator[Problem]:
    if facts.error and not facts.refused:
        pods = kubectl(facts.context, "--namespace", "mcs-nats", "get", "pods")
        yield Problem(facts.error, f"{pods}    # if it runs there")


def _accepts(facts: NatsFacts) -> Iterator[Problem]:
    if facts.refused:
        yield _split(facts.error)


def _login(facts: NatsFacts) -> Iterator[Problem]:
    if facts.is_open:
        yield Problem(
            "nats-server needs no login: everyone who reaches it can run pods in every cluster",
            "mcs nats init",
            warning=True,
        )


def _suitable(facts: NatsFacts) -> Iterator[Problem]:
    if facts.unsuitable:
        yield _split(facts.unsuitable)


def _certificates(facts: NatsFacts) -> Iterator[Problem]:
    for owner, days in sorted(facts.certificates.items(), key=lambda item: item[1]):
        if days < SOON_DAYS:
            when = f"expires in {days:.0f} days" if days > 0 else "has expired"
            yield Problem(f"the certificate of {owner} {when}", "mcs nats renew", days > 0)


def _space(facts: NatsFacts) -> Iterator[Problem]:
    for disk in facts.disks:
        if disk.limit > 0 and disk.used >= NEARLY_FULL * disk.limit:
            yield Problem(
                f"{disk.name} has used {disk.used / disk.limit:.0%} of its "
                f"{disk.limit / 2**20:,.0f} MiB for streams; when it is full, nothing is placed",
                "give it a larger disk, or keep events for less time: `mcs scheduler --keep HOURS`",
                warning=disk.used < FULL * disk.limit,
            )


def _streams(facts: NatsFacts) -> Iterator[Problem]:
    if facts.missing:
        yield Problem(f"there is no stream {', '.join(facts.missing)}", "mcs streams apply")


def _settings(facts: NatsFacts) -> Iterator[Problem]:
    for setting in facts.different:
        yield Problem(setting, "mcs streams apply --change")


def _split(message: str) -> Problem:
    """An error of mcs: it says what is wrong, then what to do."""
    text, _, remedy = message.rpartition(": ")
    command = re.fullmatch(r"run `([^`]+)`", remedy)
    return Problem(text or remedy, command[1] if command else remedy)


_REACHED: Final = ("nats-server", "nats-login")
_USABLE: Final = (*_REACHED, "nats-version")
NATS: Final[tuple[Check[NatsFacts], ...]] = (
    Check("nats-server", "nats-server answers", _answers),
    Check("nats-login", "NATS accepts your credentials", _accepts, ("nats-server",)),
    Check("nats-open", "NATS asks for credentials", _login, _REACHED),
    Check("nats-version", "nats-server is recent enough, with JetStream", _suitable, _REACHED),
    Check("nats-certificates", "certificates are valid for a month", _certificates),
    Check("nats-space", "NATS has room for events", _space, _USABLE),
    Check("streams", "the streams exist", _streams, _USABLE),
    Check("stream-settings", "the streams have the right settings", _settings, _USABLE),
)
