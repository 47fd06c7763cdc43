"""Checks of the whole federation: the log, the scheduler, and rejected or stuck pods."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from mcs.events.frames import SCHEMA
from mcs.events.held_schemas import HOLD_VALUE
from mcs.install.checks.check import (
    HealthCheckDefinition,
    HealthProblem,
    format_context_placeholder,
    format_kubectl_command,
    format_shell_command,
)
from mcs.install.checks.cluster_facts import Installer
from mcs.install.checks.repair_commands import format_set_command, format_upgrade_command
from mcs.projections.placement import REJECTED
from mcs.projections.state import State
from mcs.query.schema_status import SchemaStatus
from mcs.query.status.model import SCHEDULER_INACTIVE_AFTER_S
from mcs.query.status.stuck_pods import find_stuck_pods_and_agents


class EventLogHealthData(msgspec.Struct, frozen=True, kw_only=True):
    """The data that `mcs check` collected from the event log.

    Attributes:
        state: The current state of the federation.
        error: The reason why the log cannot be read, or an empty string.
        last_decision_age_s: The time since the last decision, or None if there is none yet.
        schema: The event schema version of this version of mcs.
        schemas: The event schemas of the log and of its scheduler.
        context: The kubeconfig context of the cluster that runs the scheduler.
        installer: The tool that manages the scheduler's Deployment, if that Deployment was found.
    """

    state: State = msgspec.field(default_factory=State)
    error: str = ""
    last_decision_age_s: float | None = None
    schema: int = SCHEMA
    schemas: SchemaStatus = SchemaStatus()
    context: str = format_context_placeholder("SCHEDULER")
    installer: Installer | None = None


def _check_log(facts: EventLogHealthData) -> Iterator[HealthProblem]:
    if facts.error:
        yield HealthProblem(facts.error, "mcs verify")


def _check_scheduler(facts: EventLogHealthData) -> Iterator[HealthProblem]:
    if facts.last_decision_age_s is None:
        yield HealthProblem(
            "no scheduler has run yet, so no pods are placed", _format_scheduler_remedy(facts)
        )
    elif facts.last_decision_age_s >= SCHEDULER_INACTIVE_AFTER_S:
        since = f"the last decision is {facts.last_decision_age_s:,.0f} s old"
        yield HealthProblem(
            f"no scheduler is active: {since}, so no pods are placed",
            _format_scheduler_remedy(facts),
        )


def _check_version(facts: EventLogHealthData) -> Iterator[HealthProblem]:
    if facts.schemas.is_held:
        remedy = format_set_command(facts.context, facts.installer, f"{HOLD_VALUE}=null")
        yield HealthProblem(
            facts.schemas.describe_hold(),
            f"{remedy}    # when you no longer need a rollback",
            warning=True,
        )
    elif facts.state.schema < facts.schema:
        yield HealthProblem(
            f"the active scheduler supports event schema {facts.state.schema}, but this version of "
            f"mcs uses schema {facts.schema}: the additional data from newer agents is ignored",
            format_upgrade_command(facts.context, facts.installer),
            warning=True,
        )


def _check_rejected_pods(facts: EventLogHealthData) -> Iterator[HealthProblem]:
    state = facts.state
    for uid in sorted(state.backlog.proxies):
        proxy = state.backlog.proxies[uid]
        attempts = state.ledger.by_proxy.get(uid, {})
        last = attempts[max(attempts)] if attempts else None
        if last is None or last.stage is not REJECTED or proxy.deleting or proxy.gone:
            continue
        pod = f"{proxy.namespace}/{proxy.name}"
        yield HealthProblem(
            f"{last.target} rejected pod {pod} from {proxy.source}: {last.message or last.reason}",
            format_shell_command("mcs", "why", pod, "--cluster", proxy.source),
            warning=True,
        )


def _check_stuck_pods(facts: EventLogHealthData) -> Iterator[HealthProblem]:
    for stuck in find_stuck_pods_and_agents(facts.state):
        remedy = f"repair {stuck.cluster}, its network or its agent: see the checks of that cluster"
        yield HealthProblem(f"{stuck.what} waits for {stuck.waits_for}", remedy, warning=True)


def _format_scheduler_remedy(facts: EventLogHealthData) -> str:
    pods = format_kubectl_command(facts.context, "--namespace", "mcs-system", "get", "pods")
    return f"{pods}    # or start `mcs scheduler`"


_NEEDS_SCHEDULER: Final = ("log", "scheduler")
FEDERATION_CHECKS: Final[tuple[HealthCheckDefinition[EventLogHealthData], ...]] = (
    HealthCheckDefinition("log", "the log is complete", _check_log),
    HealthCheckDefinition("scheduler", "a scheduler is active", _check_scheduler, ("log",)),
    HealthCheckDefinition(
        "scheduler-version", "the scheduler is up to date", _check_version, _NEEDS_SCHEDULER
    ),
    HealthCheckDefinition(
        "refused-pods",
        "clusters accept the pods placed there",
        _check_rejected_pods,
        _NEEDS_SCHEDULER,
    ),
    HealthCheckDefinition(
        "stuck-pods",
        "no pod waits for a lost or failing cluster",
        _check_stuck_pods,
        _NEEDS_SCHEDULER,
    ),
)
