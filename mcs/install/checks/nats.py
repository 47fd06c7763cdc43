"""Checks of nats-server and its JetStream streams."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from mcs.install.checks.check import (
    HealthCheckDefinition,
    HealthProblem,
    format_context_placeholder,
    format_kubectl_command,
)

EXPIRY_WARNING_DAYS: Final = 30.0
STORAGE_ERROR_RATIO: Final = 0.95
STORAGE_WARNING_RATIO: Final = 0.8
CONSUMERS_WARNING: Final = 800
"""The number of a stream's consumers that is close to nats-server's default limit of 1,000."""


class JetStreamStorageUsage(msgspec.Struct, frozen=True):
    """The used and the maximum JetStream storage of a server or an account, in bytes."""

    name: str
    used: int
    limit: int


class NatsFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The data that `mcs check` collected from nats-server.

    Attributes:
        error: The reason why the connection failed, or an empty string.
        refused: Whether the server responded but rejected the credentials.
        is_open: Whether a remote server accepts connections without authentication.
        unsuitable: The reason why mcs cannot use the server, such as an old version.
        certificates: The number of days until each certificate expires, by owner.
        disks: The storage of each server and of the account.
        missing: The names of the streams that do not exist.
        different: A description of each stream setting that differs from what mcs needs.
        is_outdated: Whether the accounts or the streams have the settings of an earlier version.
        consumers: The number of JetStream consumers of each stream.
        context: The kubeconfig context of the cluster that runs NATS.
    """

    error: str = ""
    refused: bool = False
    is_open: bool = False
    unsuitable: str = ""
    certificates: Mapping[str, float] = {}
    disks: tuple[JetStreamStorageUsage, ...] = ()
    missing: tuple[str, ...] = ()
    different: tuple[str, ...] = ()
    is_outdated: bool = False
    consumers: Mapping[str, int] = {}
    context: str = format_context_placeholder("NATS")


def _check_responds(facts: NatsFacts) -> Iterator[HealthProblem]:
    if facts.error and not facts.refused:
        pods = format_kubectl_command(facts.context, "--namespace", "mcs-nats", "get", "pods")
        yield HealthProblem(facts.error, f"{pods}    # if NATS runs in that cluster")


def _check_credentials(facts: NatsFacts) -> Iterator[HealthProblem]:
    if facts.refused:
        yield _parse_problem(facts.error)


def _check_authentication(facts: NatsFacts) -> Iterator[HealthProblem]:
    if facts.is_open:
        yield HealthProblem(
            "nats-server has no authentication: any client can run pods in every cluster",
            "mcs nats init",
            warning=True,
        )


def _check_version(facts: NatsFacts) -> Iterator[HealthProblem]:
    if facts.unsuitable:
        yield _parse_problem(facts.unsuitable)


def _check_certificates(facts: NatsFacts) -> Iterator[HealthProblem]:
    for owner, days in sorted(facts.certificates.items(), key=lambda item: item[1]):
        if days < EXPIRY_WARNING_DAYS:
            when = f"expires in {days:.0f} days" if days > 0 else "has expired"
            yield HealthProblem(f"the certificate of {owner} {when}", "mcs nats renew", days > 0)


def _check_storage(facts: NatsFacts) -> Iterator[HealthProblem]:
    for disk in facts.disks:
        if disk.limit > 0 and disk.used >= STORAGE_WARNING_RATIO * disk.limit:
            yield HealthProblem(
                f"{disk.name} has used {disk.used / disk.limit:.0%} of its "
                f"{disk.limit / 2**20:,.0f} MiB for streams; when it is full, no pods are placed",
                "give it a larger disk, or keep events for less time: `mcs scheduler --keep HOURS`",
                warning=disk.used < STORAGE_ERROR_RATIO * disk.limit,
            )


def _check_streams(facts: NatsFacts) -> Iterator[HealthProblem]:
    if facts.missing:
        yield HealthProblem(f"there is no stream {', '.join(facts.missing)}", "mcs streams apply")


def _check_stream_settings(facts: NatsFacts) -> Iterator[HealthProblem]:
    for setting in facts.different:
        yield HealthProblem(setting, "mcs streams apply --change")


def _check_subscriptions(facts: NatsFacts) -> Iterator[HealthProblem]:
    if facts.is_outdated:
        yield HealthProblem(
            "NATS has the settings of an earlier version of mcs, so auditors cannot subscribe to "
            "decisions or keep a position in the log",
            "mcs nats renew",
            warning=True,
        )


def _check_consumers(facts: NatsFacts) -> Iterator[HealthProblem]:
    for stream, count in facts.consumers.items():
        if count >= CONSUMERS_WARNING:
            yield HealthProblem(
                f"{stream} has {count} consumers; by default, NATS allows 1,000, after which "
                "agents and schedulers cannot start reading",
                f"nats consumer report {stream}    # as an admin, then remove unused consumers",
                warning=True,
            )


def _parse_problem(message: str) -> HealthProblem:
    """Split an error message of the form "problem: remedy" into a `HealthProblem`."""
    text, _, remedy = message.rpartition(": ")
    command = re.fullmatch(r"run `([^`]+)`", remedy)
    return HealthProblem(text or remedy, command[1] if command else remedy)


_NEEDS_CONNECTION: Final = ("nats-server", "nats-login")
_NEEDS_JETSTREAM: Final = (*_NEEDS_CONNECTION, "nats-version")
NATS_CHECKS: Final[tuple[HealthCheckDefinition[NatsFacts], ...]] = (
    HealthCheckDefinition("nats-server", "nats-server responds", _check_responds),
    HealthCheckDefinition(
        "nats-login", "NATS accepts your credentials", _check_credentials, ("nats-server",)
    ),
    HealthCheckDefinition(
        "nats-open", "NATS requires credentials", _check_authentication, _NEEDS_CONNECTION
    ),
    HealthCheckDefinition(
        "nats-version",
        "nats-server is recent enough, with JetStream",
        _check_version,
        _NEEDS_CONNECTION,
    ),
    HealthCheckDefinition(
        "nats-certificates", "certificates are valid for a month", _check_certificates
    ),
    HealthCheckDefinition(
        "nats-space", "NATS has free storage for events", _check_storage, _NEEDS_JETSTREAM
    ),
    HealthCheckDefinition("streams", "the streams exist", _check_streams, _NEEDS_JETSTREAM),
    HealthCheckDefinition(
        "stream-settings",
        "the streams have the right settings",
        _check_stream_settings,
        _NEEDS_JETSTREAM,
    ),
    HealthCheckDefinition(
        "nats-subscriptions",
        "auditors can subscribe to decisions",
        _check_subscriptions,
        _NEEDS_JETSTREAM,
    ),
    HealthCheckDefinition(
        "nats-consumers", "NATS has room for more consumers", _check_consumers, _NEEDS_JETSTREAM
    ),
)
