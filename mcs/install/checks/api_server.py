"""Checks of an API server, with or without mcs behind it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from mcs.install.checks.check import Check, Problem, kubectl

MIN_KUBERNETES: Final = (1, 30)  # ValidatingAdmissionPolicy, and matchConditions of webhooks
CLOCK_S: Final = 5.0
CERTIFICATE_S: Final = 3600.0  # certificates of mcs are valid from an hour before they are made


class ApiServerFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What was read of an API server.

    ``context``: that of the kubeconfig. ``error``: why it does not answer. ``ahead_s``: by how many
    seconds its clock is ahead of ``reference``.
    """

    context: str = ""
    error: str = ""
    version: str = ""
    ahead_s: float = 0.0
    reference: str = "this machine"


def _answers(facts: ApiServerFacts) -> Iterator[Problem]:
    if facts.error:
        yield Problem(facts.error, kubectl(facts.context, "get", "--raw", "/readyz?verbose"))


def _version(facts: ApiServerFacts) -> Iterator[Problem]:
    found = re.match(r"v?(\d+)\.(\d+)", facts.version)
    if found is None or (int(found[1]), int(found[2])) < MIN_KUBERNETES:
        oldest = ".".join(map(str, MIN_KUBERNETES))
        yield Problem(
            f"this is Kubernetes {facts.version or 'of an unknown version'}, and mcs needs "
            f"{oldest} for its admission policies",
            f"upgrade the control plane to {oldest} or later",
        )


def _clock(facts: ApiServerFacts) -> Iterator[Problem]:
    if abs(facts.ahead_s) < CLOCK_S:
        return
    side = "ahead of" if facts.ahead_s > 0 else "behind"
    yield Problem(
        f"the clock of the API server is {abs(facts.ahead_s):,.0f} s {side} that of "
        f"{facts.reference}: certificates and tokens may be rejected, and times mislead",
        "timedatectl set-ntp true    # on the machine whose clock is wrong",
        warning=abs(facts.ahead_s) < CERTIFICATE_S,
    )


ANSWERS: Final = Check("api-server", "the API server answers", _answers)
VERSION: Final = Check(
    "kubernetes-version", "Kubernetes is recent enough", _version, (ANSWERS.name,)
)
CLOCK: Final = Check("clock", "the clocks agree", _clock, (ANSWERS.name,))
API_SERVER: Final = (ANSWERS, VERSION, CLOCK)
