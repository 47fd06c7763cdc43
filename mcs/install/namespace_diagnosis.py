"""Runs `mcs check -n NAMESPACE`: finds the clusters of the federation, and reads their consent."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from mcs.adapters.kubernetes.configuration import list_context_names
from mcs.app.history import create_history
from mcs.app.log_source import LogSource, open_nats
from mcs.deployment.manifests import RELAY_VARIABLE, parse_agent_roles
from mcs.errors import ClusterError, McsError
from mcs.events.observations import ClusterHeartbeat
from mcs.install.checks.collectors import installation
from mcs.install.checks.collectors.consent import (
    collect_consent_facts,
    find_agent_namespace,
)
from mcs.install.checks.consent.abilities import AbilityResult, check_abilities
from mcs.install.checks.consent.facts import ConsentFacts
from mcs.install.contexts import KubeContextConnection, connect_to_kube_contexts

_UNREACHED: Final = "none of the selected kubeconfig contexts reaches this cluster"
# Only a heartbeat says whether a cluster has a relay.
_STARTING: Final = "its agent has not sent a heartbeat yet: run this command again in a moment"


class NamespaceDiagnosis(NamedTuple):
    """The consent for a namespace, and warnings about what could not be read."""

    results: Sequence[AbilityResult]
    warnings: Sequence[str]


async def diagnose_namespace(
    source: LogSource, *, namespace: str, kubeconfig: str = "", contexts: Sequence[str] = ()
) -> NamespaceDiagnosis | None:
    """Check the consent for a namespace in `contexts`, or else in all contexts.

    Returns:
        None if the installation must be checked instead, because mcs itself runs in the namespace,
        or because no context reaches a cluster with mcs.

    Raises:
        BadSettings: The kubeconfig cannot be read.
    """
    async with contextlib.AsyncExitStack() as stack:
        names = contexts or list_context_names(kubeconfig)
        opened = await connect_to_kube_contexts(stack, kubeconfig, names)
        if any(await asyncio.gather(*(_runs_mcs(each, namespace) for each in opened))):
            return None
        warnings = [
            f"cannot read context {each.name}: {each.error}" for each in opened if each.error
        ]
        try:
            clusters = await _list_members(source)
        except McsError as error:
            # The administrator of a single cluster may have no NATS credentials.
            warnings.append(f"cannot read the event log, so clusters may be left out: {error}")
            clusters = await _list_installed_agents(opened)
        if not any(each.uid in clusters for each in opened):
            return None

        async def read(context: KubeContextConnection) -> None:
            assert context.cluster is not None, "only a connected context has a uid"
            known = replace(clusters[context.uid], context=context.name, kubeconfig=kubeconfig)
            try:
                agent_namespace = await find_agent_namespace(context.cluster)
                known = replace(known, agent_namespace=agent_namespace, error="")
                clusters[context.uid] = await collect_consent_facts(
                    context.cluster, known, namespace
                )
            except ClusterError as error:
                clusters[context.uid] = replace(known, error=error.message or str(error))

        started = {uid for uid, known in clusters.items() if known.error != _STARTING}
        await asyncio.gather(*(read(each) for each in opened if each.uid in started))
    ordered = sorted(clusters.values(), key=lambda each: each.name)
    return NamespaceDiagnosis(check_abilities(namespace, ordered), warnings)


async def _runs_mcs(context: KubeContextConnection, namespace: str) -> bool:
    """Return whether a component of mcs is installed in a namespace, or was started for it."""
    if context.cluster is not None:
        with contextlib.suppress(ClusterError):
            return bool(
                await installation.read_lease_renew_time(context.cluster, namespace)
                or (await installation.read_mcs_deployments(context.cluster, namespace))[0]
                or await find_agent_namespace(context.cluster) == namespace
            )
    return False


async def _list_members(source: LogSource) -> dict[str, ConsentFacts]:
    """Return the clusters in the event log by uid, each marked as unknown until it is read."""
    async with open_nats(source, name="mcs check") as connection:
        state = await create_history(connection).at()
    return {
        member.uid: ConsentFacts(
            name=name,
            roles=member.roles,
            has_relay=member.heartbeat.relay,
            error=_STARTING if member.heartbeat == ClusterHeartbeat() else _UNREACHED,
        )
        for name, member in state.membership.members.items()
        if not member.removed
    }


async def _list_installed_agents(
    contexts: Sequence[KubeContextConnection],
) -> dict[str, ConsentFacts]:
    """Return the clusters that have a readable Deployment of the agent, by uid."""
    clusters = {}
    for context in contexts:
        with contextlib.suppress(ClusterError):
            if context.cluster and (namespace := await find_agent_namespace(context.cluster)):
                variables = await installation.read_agent_environment(context.cluster, namespace)
                if name := variables.get("MCS_CLUSTER"):
                    roles, has_relay = parse_agent_roles(variables), RELAY_VARIABLE in variables
                    clusters[context.uid] = ConsentFacts(
                        name=name, roles=roles, has_relay=has_relay
                    )
    return clusters
