"""Checks of the log as a whole: the scheduler, and pods that cannot go on."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from mcs.events.frames import SCHEMA
from mcs.install.checks.check import Check, Problem, command, kubectl, missing_context
from mcs.projections.placement import REJECTED
from mcs.projections.state import State
from mcs.query.status.model import SILENT_S
from mcs.query.status.stuck_pods import stuck_things


class LogFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the log says. ``error``: why it cannot be read. ``silent_s``: the time since the last
    decision, None without any. ``schema``: that of this version of mcs. ``context``: that of the
    scheduler's cluster.
    """

    state: State = msgspec.field(default_factory=State)
    error: str = ""
    silent_s: float | None = None
    schema: int = SCHEMA
    context: str = missing_context("SCHEDULER")


def _complete(facts: LogFacts) -> Iterator[Problem]:
    if facts.error:
        yield Problem(facts.error, "mcs verify")


def _active(facts: LogFacts) -> Iterator[Problem]:
    if facts.silent_s is None:
        yield Problem("no scheduler has decided anything yet: no pod is placed", _start(facts))
    elif facts.silent_s >= SILENT_S:
        since = f"the last decision is {facts.silent_s:,.0f} s old"
        yield Problem(f"no scheduler is active: {since}, and no pod is placed", _start(facts))


def _version(facts: LogFacts) -> Iterator[Problem]:
    if facts.state.schema < facts.schema:
        yield Problem(
            f"the active scheduler knows events of schema {facts.state.schema}, this mcs those of "
            f"{facts.schema}: what newer agents report in addition is not used",
            f"mcs manifests scheduler | {kubectl(facts.context, 'apply', '-f', '-')}",
            warning=True,
        )


def _refusals(facts: LogFacts) -> Iterator[Problem]:
    state = facts.state
    for uid in sorted(state.backlog.proxies):
        proxy = state.backlog.proxies[uid]
        attempts = state.ledger.by_proxy.get(uid, {})
        last = attempts[max(attempts)] if attempts else None
        if last is None or last.stage is not REJECTED or proxy.deleting or proxy.gone:
            continue
        pod = f"{proxy.namespace}/{proxy.name}"
        yield Problem(
            f"{last.target} refuses {pod} of {proxy.source}: {last.message or last.reason}",
            command("mcs", "why", pod, "--cluster", proxy.source),
            warning=True,
        )


def _stuck(facts: LogFacts) -> Iterator[Problem]:
    for each in stuck_things(facts.state):
        remedy = f"repair {each.cluster}, its network or its agent: see the checks of that cluster"
        yield Problem(f"{each.what} waits for {each.waits_for}", remedy, warning=True)


def _start(facts: LogFacts) -> str:
    pods = kubectl(facts.context, "--namespace", "mcs-system", "get", "pods")
    return f"{pods}    # or start `mcs scheduler`"


_DECIDED: Final = ("log", "scheduler")
FEDERATION: Final[tuple[Check[LogFacts], ...]] = (
    Check("log", "the log is complete", _complete),
    Check("scheduler", "a scheduler is active", _active, ("log",)),
    Check("scheduler-version", "the scheduler is up to date", _version, _DECIDED),
    Check("refused-pods", "clusters accept the pods placed there", _refusals, _DECIDED),
    Check("stuck-pods", "no pod waits for a lost or failing cluster", _stuck, _DECIDED),
)
