"""Lets gated and held pods start in their source after `mcs cluster off`, without an agent.

A pod may lose its gate or its hold only if it has no delegate and cannot get one (invariant I1).
An agent checks that in the log. The command cannot read the log, so it releases a pod in two cases:

- The pod's hold label shows that the pod has no placement.
- Every target has stopped creating delegates, and none of them has a delegate of the pod. A
  delegate may still have run and been deleted, so the pod's `restartPolicy` must also be `Always`.
"""

from __future__ import annotations

import asyncio
import json
import shlex
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final, NamedTuple

from mcs.agent.executor.creations import IN_FLIGHT_TIMEOUT_S
from mcs.agent.holds.hold_lists import WRITE_INTERVAL_S
from mcs.agent.pod_state_writer import PodStateWriter
from mcs.deployment.permissions import AGENT_APP
from mcs.errors import ClusterError, Conflict, NotFound
from mcs.install.checks.collectors.installation import read_lease_renew_time, read_switch
from mcs.install.checks.collectors.preflight import fetch_caller_identity
from mcs.install.waiting import InstallProgress
from mcs.kubernetes.hold_list import (
    HoldList,
    HoldListStage,
    build_hold_list_patch,
    format_hold_entry,
    parse_hold_list,
)
from mcs.kubernetes.kinds import LEASES, NAMESPACES, NODES, PODS, LeaseSpec, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import PodState, find_hold, get_pod_state
from mcs.lifecycle.local_wait import is_allowed_in_source
from mcs.names import Keys, format_placement_id
from mcs.ports import Clock, Cluster
from mcs.runtime.pod_writes import get_pod_key
from mcs.settings import LeaseSettings

_LEASE: Final = LeaseSettings()
# A leader writes for up to `renew_s` after its last renewal, and a request can take effect late.
_SILENCE_S: Final = _LEASE.renew_s + IN_FLIGHT_TIMEOUT_S
_CONFIRMATION_S: Final = 3 * _LEASE.retry_s
_POLL_S: Final = 0.5
_CONCURRENT_WRITES: Final = 16
_MAX_LISTED: Final = 20
_BLOCKED_STATES: Final = (PodState.GATED, PodState.HELD, PodState.DELEGATING)
_NEEDS_MCS: Final = (
    "only mcs can place them. Switch mcs on, or create them again without the elect annotation"
)
_MAY_HAVE_RUN: Final = (
    "they may have run in another cluster and been deleted there. The agent will check that when "
    "it is back"
)


class SwitchedCluster(NamedTuple):
    """A cluster in which the switch was set.

    Attributes:
        name: The cluster's name in the federation, or "" if it is unknown.
        namespace: The namespace of mcs.
        since: The value of the switch's annotation.
        falls_back: Whether elected pods may run in the cluster without a decision of mcs.
    """

    name: str
    context: str
    api: Cluster
    namespace: str
    keys: Keys
    since: str
    falls_back: bool


class WaitingPodReleaser:
    """The step of `mcs cluster off` that releases a source's waiting pods where that is safe.

    `agent` is a client with the identity of the source's agent. `clusters` are all clusters that
    the command has switched off.
    """

    def __init__(
        self,
        source: SwitchedCluster,
        agent: Cluster,
        clusters: Sequence[SwitchedCluster],
        clock: Clock,
        progress: InstallProgress,
    ) -> None:
        self._source, self._keys = source, source.keys
        self._agent = agent
        self._writer = PodStateWriter(agent, source.keys)
        self._clusters = clusters
        self._clock = clock
        self._progress = progress
        self._slots = asyncio.Semaphore(_CONCURRENT_WRITES)
        self._released = 0
        # The pods that were not released, keyed by the text that gives the reason and remedy.
        self._left: defaultdict[str, list[Pod]] = defaultdict(list)

    async def run(self) -> None:
        """Release the pods that the agent does not release.

        Raises:
            ClusterError: A cluster cannot be read.
        """
        source, keys = self._source, self._keys
        self._progress.waiting(source.context, "the agent")
        if not await _wait_until_stopped(source, self._clock, _CONFIRMATION_S):
            self._progress.warn(
                f"{source.context}: no agent has confirmed the switch. That is expected if the "
                "agent or NATS is down, but an agent of an older version ignores the switch"
            )
        targets, labels = await self._read_virtual_nodes()
        unplaced, uncertain = list[Pod](), list[Pod]()
        for pod in await self._list_blocked_pods():
            if not self._may_run_locally(pod, labels):
                self._left[_NEEDS_MCS].append(pod)
            elif find_hold(pod, keys) == format_placement_id(pod.metadata.uid, 0):
                unplaced.append(pod)
            else:
                uncertain.append(pod)
        await self._release_all(unplaced)
        if uncertain:
            await self._release_unless_delegated(uncertain, targets)
        await self._report()

    def _may_run_locally(self, pod: Pod, labels: dict[str, str]) -> bool:
        return (
            bool(labels)
            and self._source.falls_back
            and get_pod_state(pod, self._keys) is not PodState.DELEGATING
            and is_allowed_in_source(pod, self._keys, self._source.name, labels)
        )

    async def _read_virtual_nodes(self) -> tuple[set[str], dict[str, str]]:
        """Return the names of the source's targets, and the source's own cluster labels.

        The labels are empty if the source cannot run pods itself.
        """
        keys, targets, labels = self._keys, set[str](), dict[str, str]()
        for node in (await self._source.api.list(NODES, labels=keys.target_label)).items:
            targets.add((node.metadata.labels or {})[keys.target_label])
            recorded = (node.metadata.annotations or {}).get(keys.cluster_labels_annotation, "")
            labels.update(each.partition("=")[::2] for each in recorded.split(",") if each)
        return targets, labels

    async def _list_blocked_pods(self) -> list[Pod]:
        return [
            pod
            for pod in (await self._source.api.list(PODS, fields="spec.nodeName=")).items
            if get_pod_state(pod, self._keys) in _BLOCKED_STATES
            and not (pod.metadata.deletion_timestamp or get_phase(pod).ended)
        ]

    async def _release_unless_delegated(self, pods: list[Pod], names: set[str]) -> None:
        # A cluster can have delegates although its virtual node is missing, so check all clusters.
        targets = self._clusters
        if missing := sorted(names - {each.name for each in targets}):
            remedy = "Run this command with the contexts of all clusters"
            self._left[f"they may be running in {', '.join(missing)}. {remedy}"] += pods
            return
        self._progress.warn(
            f"{self._source.context}: checking that the waiting pods do not run elsewhere, which "
            f"takes up to {_SILENCE_S:.0f} s"
        )
        found = await asyncio.gather(*map(self._list_delegated_uids, targets))
        for target, uids in zip(targets, found, strict=True):
            name = target.name or target.context
            if uids is None:
                remedy = "Stop that agent, and run this command again"
                self._left[f"the agent of {name} may still start them. {remedy}"] += pods
                return
            reason = f"they run in {name}. The agent will update their status"
            self._left[reason] += [pod for pod in pods if pod.metadata.uid in uids]
            pods = [pod for pod in pods if pod.metadata.uid not in uids]
        self._left[_MAY_HAVE_RUN] += [pod for pod in pods if not _always_restarts(pod)]
        await self._release_all(list(filter(_always_restarts, pods)))

    async def _list_delegated_uids(self, target: SwitchedCluster) -> set[str] | None:
        """Return the uids of the pods with a delegate in a target.

        Return None if the target's agent may still create delegates.
        """
        if not await _wait_until_stopped(target, self._clock, _SILENCE_S + _CONFIRMATION_S):
            return None
        label = target.keys.proxy_uid_label
        delegates = (await target.api.list(PODS, labels=label)).items
        # Another administrator may have switched mcs on during the wait.
        if await read_switch(target.api, target.namespace, target.keys) != target.since:
            return None
        return {(each.metadata.labels or {})[label] for each in delegates}

    async def _release_all(self, pods: list[Pod]) -> None:
        await asyncio.gather(*map(self._release, pods))
        listed = await self._source.api.list(NAMESPACES, labels=self._keys.hold_list)
        with_lists = (each.metadata.name for each in listed.items)
        await asyncio.gather(*map(self._remove_outdated_hold_list, with_lists))

    async def _remove_outdated_hold_list(self, name: str) -> None:
        """Remove a hold list that still blocks released pods. The other pods stay held."""
        api, keys = self._source.api, self._keys
        while True:
            namespace = (await api.get(NAMESPACES, name)).metadata
            stored = parse_hold_list(namespace, keys)
            pods = (await api.list(PODS, namespace=name)).items
            if stored.entries <= {format_hold_entry(pod.metadata, keys) for pod in pods}:
                return
            # A list must become partial before it is removed (see `HoldListController`).
            is_complete = stored.stage == HoldListStage.COMPLETE
            wanted = HoldList(HoldListStage.PARTIAL, stored.entries) if is_complete else HoldList()
            with suppress(Conflict):
                patch = build_hold_list_patch(namespace, wanted, keys)
                await self._agent.patch(NAMESPACES, name, patch)
            await self._clock.sleep(WRITE_INTERVAL_S)

    async def _release(self, pod: Pod) -> None:
        try:
            async with self._slots:
                await self._writer.wait_locally(pod)
        except (NotFound, Conflict):
            self._left["they have changed in the meantime. Run this command again"].append(pod)
        except ClusterError as error:
            remedy = "Fix that error, and run this command again"
            self._left[f"their update failed ({error.message}). {remedy}"].append(pod)
        else:
            self._released += 1

    async def _report(self) -> None:
        context = self._source.context
        if self._released:
            self._progress.done(f"{context}: waiting pods released: {self._released}")
        blocked = {pod.metadata.uid for pod in await self._list_blocked_pods()}
        for reason, pods in self._left.items():
            names = [str(get_pod_key(pod)) for pod in pods if pod.metadata.uid in blocked]
            more = f" and {len(names) - _MAX_LISTED} more" if len(names) > _MAX_LISTED else ""
            if names:
                listed = ", ".join(names[:_MAX_LISTED]) + more
                self._progress.warn(
                    f"{context}: these pods stay Pending, because {reason}: {listed}"
                )
        if unproven := [pod for pod in self._left[_MAY_HAVE_RUN] if pod.metadata.uid in blocked]:
            self._progress.warn(
                f"{context}: if it is safe for a pod to run twice, release it with its command "
                "below, and then run `mcs cluster off` again:\n"
                + "\n".join(map(self._format_release_command, unproven))
            )

    def _format_release_command(self, pod: Pod) -> str:
        """Return the kubectl command that releases a pod, and that fails if the pod has changed."""
        source, meta = self._source, pod.metadata
        patch = json.dumps(self._writer.build_wait_locally_patch(pod), separators=(",", ":"))
        return (
            f"kubectl --context {shlex.quote(source.context)} "
            f"--as system:serviceaccount:{source.namespace}:{AGENT_APP} "
            f"-n {meta.namespace} patch pod {meta.name} -p {shlex.quote(patch)}"
        )


def _always_restarts(pod: Pod) -> bool:
    """Return whether Kubernetes itself would run a pod's containers again after they have ended."""
    return (pod.spec.restart_policy or "Always") == "Always"


async def _wait_until_stopped(cluster: SwitchedCluster, clock: Clock, timeout_s: float) -> bool:
    """Wait until no delegate can appear in a cluster anymore, or return False after a timeout.

    The leading agent confirms the switch in its Lease. Without that confirmation, wait until no
    agent has been active for `_SILENCE_S`. An agent that becomes active later reads the switch
    before it creates a pod.
    """
    deadline_s = clock.monotonic() + timeout_s
    seen, confirmation = await _read_lease(cluster)
    age_s = await _read_lease_age_s(cluster, clock)
    active_s = clock.monotonic() - age_s
    while confirmation != cluster.since and clock.monotonic() < active_s + _SILENCE_S:
        if clock.monotonic() >= deadline_s:
            return False
        await clock.sleep(_POLL_S)
        spec, confirmation = await _read_lease(cluster)
        # A leader that has not joined the federation cannot create delegates, so its renewals do
        # not count as activity. Such a leader writes its own identity as the confirmation.
        if spec != seen and spec.holder_identity and confirmation != spec.holder_identity:
            active_s = clock.monotonic()
        seen = spec
    return True


async def _read_lease(cluster: SwitchedCluster) -> tuple[LeaseSpec, str]:
    """Return the spec of the agent's Lease, and the agent's confirmation of the switch."""
    try:
        lease = await cluster.api.get(LEASES, _LEASE.name, namespace=cluster.namespace)
    except NotFound:
        return LeaseSpec(), ""
    annotations = lease.metadata.annotations or {}
    return lease.spec, annotations.get(cluster.keys.switched_off_annotation, "")


async def _read_lease_age_s(cluster: SwitchedCluster, clock: Clock) -> float:
    """Return the time since the last renewal by the API server's clock, or 0 if it is unknown."""
    try:
        now_s = clock.now() + (await fetch_caller_identity(cluster.api, clock)).ahead_s
    except ClusterError:
        return 0.0
    renewed = await read_lease_renew_time(cluster.api, cluster.namespace)
    return max(0.0, now_s - datetime.fromisoformat(renewed).timestamp()) if renewed else 0.0
