"""The implementation of `mcs cluster off` and `mcs cluster on`, which need only API servers.

The switch has two parts. Agents watch an annotation on their namespace, and API servers evaluate a
match condition of the webhooks. No manifest contains either part, so an upgrade keeps both.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Sequence
from contextlib import AsyncExitStack
from typing import Any, Final, TypeVar

from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.kubernetes.login import build_impersonation_headers
from mcs.adapters.process.clock import SystemClock
from mcs.admission.bypass import add_bypass, remove_bypass
from mcs.admission.registration import WEBHOOK, find_fallback_cluster
from mcs.deployment.permissions import AGENT_APP
from mcs.errors import BadSettings, ClusterError, Conflict, NotReady
from mcs.install.checks.collectors.admission import (
    get_webhook_annotation_domain,
    read_webhook_configuration,
)
from mcs.install.checks.collectors.installation import read_agent_environment, read_switch
from mcs.install.checks.off_switch import format_switch_command
from mcs.install.remote_claims import fetch_remote_claims
from mcs.install.switch_release import SwitchedCluster, WaitingPodReleaser
from mcs.install.waiting import InstallProgress
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import LEASES, NAMESPACES, WEBHOOKS
from mcs.names import DEFAULT_DOMAIN, Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.timestamps import format_metav1_micro_time
from mcs.text.remote_claims import format_remote_claims

T = TypeVar("T")
_ATTEMPTS: Final = 5


async def switch_contexts(
    contexts: Sequence[str],
    progress: InstallProgress,
    *,
    off: bool,
    namespace: str,
    kubeconfig: str = "",
) -> None:
    """Switch mcs off or on in kubeconfig contexts. Continue if one of the contexts fails.

    Raises:
        NotReady: The command has failed in some of the clusters.
    """
    clock, position, failed = SystemClock(), "off" if off else "on", list[str]()
    contexts = list(dict.fromkeys(contexts))
    as_agent = build_impersonation_headers({"as": f"system:serviceaccount:{namespace}:{AGENT_APP}"})

    async def report_failure(context: str, work: Coroutine[Any, Any, T]) -> T | None:
        try:
            return await work
        except (BadSettings, ClusterError) as error:
            progress.warn(f"{context}: {error}")
            failed.append(context)
            return None
        finally:
            progress.waiting(context, "")

    async def switch(context: str) -> SwitchedCluster:
        progress.waiting(context, "the API server")
        api = await connect(kubeconfig, context)
        stack.push_async_callback(api.close)
        cluster = await switch_cluster(api, context, namespace, clock, off=off)
        progress.done(f"{context}: mcs is switched {position}")
        return cluster

    async def release(cluster: SwitchedCluster) -> None:
        # The admission policies let only the agent turn a gated pod into a waiting pod.
        agent = await connect(kubeconfig, cluster.context, impersonation=as_agent)
        stack.push_async_callback(agent.close)
        await WaitingPodReleaser(cluster, agent, clusters, clock, progress).run()

    async with AsyncExitStack() as stack:
        results = await asyncio.gather(*(report_failure(each, switch(each)) for each in contexts))
        clusters = [each for each in results if each is not None]
        if off and clusters:
            await asyncio.gather(*(report_failure(c.context, release(c)) for c in clusters))
            await asyncio.gather(*(warn_about_remote_claims(c, progress) for c in clusters))
            command = format_switch_command("on", [each.context for each in clusters], namespace)
            progress.done(f"To switch mcs on again, run: {command}")
    if failed:
        raise NotReady(
            f"cannot finish switching mcs {position} in {', '.join(sorted(failed))}. Fix the error "
            "above, and run the same command again"
        )


async def warn_about_remote_claims(cluster: SwitchedCluster, progress: InstallProgress) -> None:
    """List the claims whose new pods cannot start while mcs is switched off in a cluster."""
    try:
        claims = await fetch_remote_claims(cluster.api, cluster.name or cluster.context)
    except ClusterError as error:
        # The switch has taken effect, so the command must not report a failure.
        progress.warn(f"{cluster.context}: cannot list the claims that need mcs: {error}")
        return
    if claims:
        progress.warn(
            f"{cluster.context}: new pods that mount these claims stay Pending while mcs is "
            f"switched off:{format_remote_claims(claims)}"
        )


async def switch_cluster(
    api: Cluster, context: str, namespace: str, clock: Clock, *, off: bool
) -> SwitchedCluster:
    """Update the namespace annotation and the webhooks of one cluster. This is idempotent.

    Raises:
        BadSettings: mcs is not installed in the namespace.
        ClusterError: A request failed, for example because the user is not an administrator.
    """
    registered = await read_webhook_configuration(api)
    environment = await read_agent_environment(api, namespace)
    domain = get_webhook_annotation_domain(registered) or environment.get("MCS_DOMAIN")
    keys = Keys(domain or DEFAULT_DOMAIN)
    since = await read_switch(api, namespace, keys)
    leases = await api.list(LEASES, namespace=namespace, fields=f"metadata.name={AGENT_APP}")
    if not (environment or leases.items or since):
        raise BadSettings(
            f"namespace {namespace} has no mcs agent: check the context, or pass --namespace"
        )
    since = (since or format_metav1_micro_time(clock.now())) if off else ""
    await _set_bypass(api, off=off)
    annotations = {keys.switched_off_annotation: since or None}
    await api.patch(NAMESPACES, namespace, {"metadata": {"annotations": annotations}})
    home = find_fallback_cluster(registered or {})
    return SwitchedCluster(
        name=environment.get("MCS_CLUSTER") or home,
        context=context,
        api=api,
        namespace=namespace,
        keys=keys,
        since=since,
        # Without a webhook configuration, all new pods are ordinary pods.
        falls_back=bool(home) or registered is None,
    )


async def _set_bypass(api: Cluster, *, off: bool) -> None:
    for attempt in range(1, _ATTEMPTS + 1):
        stored = await read_webhook_configuration(api)
        if stored is None:
            return
        hooks = (add_bypass if off else remove_bypass)(stored).get("webhooks")
        metadata = {"resourceVersion": get_dict(stored, "metadata")["resourceVersion"]}
        try:
            await api.patch(WEBHOOKS, WEBHOOK, {"metadata": metadata, "webhooks": hooks})
        except Conflict:
            if attempt == _ATTEMPTS:
                raise
        else:
            return
