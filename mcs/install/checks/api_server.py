"""Checks of an API server that apply whether or not mcs is installed."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from mcs.install.checks.check import HealthCheckDefinition, HealthProblem, format_kubectl_command

# mcs needs ValidatingAdmissionPolicy and webhook matchConditions, which are stable since 1.30.
MIN_KUBERNETES: Final = (1, 30)
MAX_CLOCK_SKEW_S: Final = 5.0
# The certificates of mcs are valid from one hour before their creation, so they still work if a
# clock is wrong by less than an hour. Such a clock skew is reported as a warning, not as an error.
CERTIFICATE_BACKDATING_S: Final = 3600.0


class ApiServerFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The data that `mcs check` and `mcs install` collect from an API server.

    Attributes:
        context: The kubeconfig context of the cluster.
        error: The error from contacting the API server, or an empty string.
        version: The Kubernetes version.
        ahead_s: The number of seconds by which its clock is ahead of the reference clock.
        reference: The owner of the reference clock, for use in messages.
    """

    context: str = ""
    error: str = ""
    version: str = ""
    ahead_s: float = 0.0
    reference: str = "this machine"


def _check_responds(facts: ApiServerFacts) -> Iterator[HealthProblem]:
    if facts.error:
        yield HealthProblem(
            facts.error, format_kubectl_command(facts.context, "get", "--raw", "/readyz?verbose")
        )


def _check_version(facts: ApiServerFacts) -> Iterator[HealthProblem]:
    match = re.match(r"v?(\d+)\.(\d+)", facts.version)
    if match is None or (int(match[1]), int(match[2])) < MIN_KUBERNETES:
        oldest = ".".join(map(str, MIN_KUBERNETES))
        yield HealthProblem(
            f"this is Kubernetes {facts.version or 'of an unknown version'}, and mcs needs "
            f"{oldest} for its admission policies",
            f"upgrade the control plane to {oldest} or later",
        )


def _check_clock(facts: ApiServerFacts) -> Iterator[HealthProblem]:
    if abs(facts.ahead_s) < MAX_CLOCK_SKEW_S:
        return
    side = "ahead of" if facts.ahead_s > 0 else "behind"
    yield HealthProblem(
        f"the clock of the API server is {abs(facts.ahead_s):,.0f} s {side} that of "
        f"{facts.reference}: certificates and tokens may be rejected, and timestamps may be wrong",
        "timedatectl set-ntp true    # on the machine whose clock is wrong",
        warning=abs(facts.ahead_s) < CERTIFICATE_BACKDATING_S,
    )


REACHABILITY_CHECK: Final = HealthCheckDefinition(
    "api-server", "the API server responds", _check_responds
)
VERSION_CHECK: Final = HealthCheckDefinition(
    "kubernetes-version", "Kubernetes is recent enough", _check_version, (REACHABILITY_CHECK.name,)
)
CLOCK_CHECK: Final = HealthCheckDefinition(
    "clock", "the clocks agree", _check_clock, (REACHABILITY_CHECK.name,)
)
API_SERVER_CHECKS: Final = (REACHABILITY_CHECK, VERSION_CHECK, CLOCK_CHECK)
