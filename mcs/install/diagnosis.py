"""Runs ``mcs check``: reads NATS, the log and the API servers, and checks what it found."""

from __future__ import annotations

import asyncio
import contextlib
import re
import time
from collections.abc import Sequence
from urllib.parse import unquote, urlsplit

import msgspec
from msgspec.structs import replace

from mcs.adapters.certificates import get_days_until_expiry
from mcs.adapters.kubernetes.configuration import list_context_names
from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.process.clock import SystemClock
from mcs.app.history import create_history
from mcs.app.log_source import LogSource, find_login, open_nats
from mcs.deployment.manifests import SCHEDULER_APP
from mcs.errors import BadSettings, Unavailable
from mcs.events.frames import SCHEMA
from mcs.install.checks.agent import IN_LOG, INSTALLED, REACHED
from mcs.install.checks.api_server import API_SERVER
from mcs.install.checks.catalogue import CLUSTER
from mcs.install.checks.check import CheckResult, command, missing_context, run_checks
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.collectors.cluster import read_cluster, workflow_namespaces
from mcs.install.checks.collectors.log import read_log
from mcs.install.checks.federation import FEDERATION, LogFacts
from mcs.install.checks.nats import NATS, NatsFacts
from mcs.install.contexts import Context, open_contexts
from mcs.install.nats_facts import read_server


class _Log(msgspec.Struct, frozen=True, kw_only=True):
    """What was read through NATS. ``schemas``: of the events of each agent."""

    nats: NatsFacts
    log: LogFacts | None = None
    schemas: dict[str, int] = {}
    ahead_s: float | None = None


async def check(
    source: LogSource,
    *,
    kubeconfig: str = "",
    contexts: Sequence[str] = (),
    namespace: str = "mcs-system",
) -> tuple[CheckResult, ...]:
    """The results of all checks: of NATS, of the federation, and of each cluster. Without
    ``contexts``: of all in the kubeconfig.

    Raises:
        BadSettings: the kubeconfig cannot be read.
    """
    names = contexts or list_context_names(kubeconfig)
    async with contextlib.AsyncExitStack() as stack:
        found, opened = await asyncio.gather(
            _read_nats(source), open_contexts(stack, kubeconfig, names)
        )
        clusters = await _read_clusters(namespace, found, opened)
    results = run_checks(NATS, replace(found.nats, context=_nats_context(source)), "NATS")
    if found.log is not None:
        log = replace(found.log, context=_scheduler_context(clusters) or found.log.context)
        results += run_checks(FEDERATION, log, "federation")
    for facts in clusters:
        results += _check_cluster(facts, asked=bool(contexts))
    return tuple(_typed(each, kubeconfig) for each in results)


def _typed(result: CheckResult, kubeconfig: str | None) -> CheckResult:
    """The result with commands that read the given kubeconfig."""
    if not kubeconfig or not result.problems:
        return result
    program = f"kubectl {command('--kubeconfig', kubeconfig)}"
    problems = (
        replace(each, remedy=re.sub(r"\bkubectl(?= --)", lambda _: program, each.remedy))
        for each in result.problems
    )
    return replace(result, problems=tuple(problems))


def _nats_context(source: LogSource) -> str:
    """The context of the cluster through which the log is reached, if any."""
    try:
        place = urlsplit(find_login(source)[0])
    except BadSettings:  # reported already
        return missing_context("NATS")
    return unquote(place.netloc) if place.scheme == "kubernetes" else missing_context("NATS")


def _scheduler_context(clusters: Sequence[ClusterFacts]) -> str:
    """The context of the cluster where a scheduler is installed."""
    found = (
        each.context
        for each in clusters
        if any(workload.name == SCHEDULER_APP for workload in each.workloads)
    )
    return next(found, "")


def _check_cluster(facts: ClusterFacts, *, asked: bool) -> tuple[CheckResult, ...]:
    """``asked``: the user named this cluster's context."""
    subject = facts.name or facts.claimed or facts.context
    if not facts.context:
        return run_checks(IN_LOG if asked else (REACHED, *IN_LOG), facts, subject)
    if facts.installed or facts.name:
        return run_checks(CLUSTER, facts, subject)
    return run_checks((*API_SERVER, INSTALLED), facts, subject) if asked else ()


async def _read_nats(source: LogSource) -> _Log:
    try:
        async with open_nats(source, name="mcs check") as connection:
            return await _read_log(connection, source)
    except BadSettings as error:
        return _Log(nats=NatsFacts(error=str(error), refused=True))
    except Unavailable as error:
        return _Log(nats=NatsFacts(error=str(error)))


async def _read_log(connection: JetStream, source: LogSource) -> _Log:
    nats, ahead_s = await read_server(connection, source)
    if nats.unsuitable or nats.missing:
        return _Log(nats=nats, ahead_s=ahead_s)
    history = create_history(connection)
    log = await read_log(history, time.time() + (ahead_s or 0.0))
    schemas = {name: await history.agent_schema(name) for name in log.state.membership.members}
    return _Log(nats=nats, log=log, schemas=schemas, ahead_s=ahead_s)


async def _read_clusters(
    namespace: str, found: _Log, contexts: Sequence[Context]
) -> list[ClusterFacts]:
    """All clusters of the federation, then those of other contexts."""
    state = found.log.state if found.log is not None and not found.log.error else None
    members = {
        member.uid: name
        for name, member in sorted(state.membership.members.items() if state else ())
        if not member.removed
    }
    by_uid = {each.uid: each for each in contexts if each.uid}
    places = [
        *((name, by_uid.get(uid)) for uid, name in members.items()),
        *(("", each) for each in contexts if each.uid not in members),
    ]
    shared = ClusterFacts(
        state=state,
        contexts={name: context.name for name, context in places if name and context},
        namespace=namespace,
        unreachable=tuple(f"{each.name} ({each.error})" for each in contexts if each.error),
    )

    async def read(name: str, context: Context | None) -> tuple[ClusterFacts, frozenset[str]]:
        known = replace(shared, name=name, schema=found.schemas.get(name, SCHEMA))
        if context is None:
            return known, frozenset()
        known = replace(known, context=context.name, error=context.error)
        if context.cluster is None:
            return known, frozenset()
        facts = await read_cluster(context.cluster, SystemClock(), get_days_until_expiry, known)
        if found.ahead_s is not None:
            facts = replace(facts, ahead_s=facts.ahead_s - found.ahead_s, reference="NATS")
        return facts, await workflow_namespaces(context.cluster)

    return _compared(await asyncio.gather(*(read(*place) for place in places)))


def _compared(read: Sequence[tuple[ClusterFacts, frozenset[str]]]) -> list[ClusterFacts]:
    """Add to each cluster what matters of the others."""
    domains = {facts.name: facts.domain for facts, _ in read if facts.name and facts.domain}
    return [
        replace(
            facts,
            domains=domains,
            workflows=frozenset(
                namespace
                for other, workflows in read
                for namespace in workflows & {*other.enabled()}
                if other is not facts
            ),
        )
        for facts, _ in read
    ]
