"""Runs the workloads of a plan, and checks that none of them stays stuck or partly running (I16).

After the fault phase, most disruptions continue. Each workload must reach one of these outcomes:

- All pods of the workload run, or it is a Job that has ended.
- No permitted cluster has room for the whole workload on nodes that can mount its volumes.
- Only a person can resolve the situation, and a pod names a command. The owner of the workload then
  runs that command, after which the workload must reach one of the other outcomes.
"""

from __future__ import annotations

import asyncio
import itertools
import re
from collections import Counter
from functools import partial
from typing import Final

from msgspec.structs import replace

from mcs.events.observations import OperatorAction
from mcs.kubernetes.kinds import EVENTS
from mcs.testing.api_server import Json
from simulator.checkers import Violation
from simulator.clusters import NAMESPACE
from simulator.group_plan import DisruptGroup, GroupWorkload, UpdateGroup
from simulator.groups.controllers import CONTROLLERS, Controller, JobController
from simulator.groups.disruptions import Disruptor, send_request
from simulator.groups.evictions import EvictionChecker
from simulator.groups.truth import GroupTruth
from simulator.plan import Burst
from simulator.volumes.outcomes import VolumeOutcomes
from simulator.world import World

RECOVERY_S: Final = 90
"""Extra time that a workload gets for back-offs and denied evictions, on top of its restarts."""

QUIET_S: Final = 5
"""Time for which every workload must stay in a permitted outcome before the check passes."""

PATIENCE_S: Final = 3
"""Time for which a pod must show a suggested command before the simulated user runs it."""

EVICTION_RETRY_S: Final = 10
"""Time within which an agent repeats a denied eviction."""

_COMMAND: Final = re.compile(r"run `(kubectl [^`]*)`")


class GroupOwners:
    """The simulated users who create, update and repair the workloads whose pods form groups."""

    def __init__(self, world: World, volumes: VolumeOutcomes) -> None:
        self._world, self._truth = world, GroupTruth(world, volumes)
        self._disruptor = Disruptor(world, self._truth)
        self._groups: dict[str, Controller] = {}
        # The seconds for which each workload has been stuck, and has shown a suggested command.
        self._stuck_s: Counter[str] = Counter()
        self._advised_s: Counter[str] = Counter()
        # This holds the message of the last Event about each workload's group.
        self._events: dict[str, str] = {}
        world.checkers.history.write_listeners.append(self._record_event)

    async def perform(self, item: GroupWorkload | UpdateGroup | DisruptGroup) -> None:
        """Perform an operation. The controller of a new workload runs until it is cancelled."""
        group = self._groups.get(item.name)
        if isinstance(item, GroupWorkload):
            group = self._groups[item.name] = CONTROLLERS[item.kind](self._world, item)
            EvictionChecker(self._world, self._truth, group)
            await group.run()
        elif group and isinstance(item, UpdateGroup):
            group.update(item)
        elif group and isinstance(item, DisruptGroup):
            await self._disruptor.disrupt(group, item)

    async def wait_for_outcomes(self) -> None:
        """Wait until every workload has had a permitted outcome for `QUIET_S`.

        Raises:
            Violation: A workload stays stuck, or suggests an unnecessary command (I16).
        """
        world, quiet_s = self._world, 0
        bursts = (each for each in world.plan.workload if isinstance(each, Burst))
        busy_until_s = max((each.at_s + each.run_s + 1 for each in bursts), default=0)
        while quiet_s < self._get_quiet_s() or world.clock.monotonic() < busy_until_s:
            await asyncio.sleep(1)
            outcomes = [await self._check(group) for group in self._groups.values()]
            quiet_s = quiet_s + 1 if all(outcomes) else 0
        world.mechanisms.reached.update(outcomes)

    def delete_workloads(self) -> None:
        """Delete all workloads, and end all disruptions."""
        self._disruptor.phase.over.set()
        for group in self._groups.values():
            group.is_stopped = True
            group.changed.set()

    def _get_quiet_s(self) -> int:
        """Return `QUIET_S`, or more if an agent could still repeat the eviction of a member."""
        uids = {each.pod.uid for group in self._groups.values() for each in group.active}
        events = itertools.chain(*self._world.checkers.logged.withdrawn.values())
        may_evict = any(e.uid in uids and e.gang_failure and e.gang_failure.evicts for e in events)
        return QUIET_S + EVICTION_RETRY_S * may_evict

    async def _check(self, group: Controller) -> str:
        """Describe the permitted outcome that a workload has reached, or return ""."""
        name = group.spec.name
        if self._truth.is_whole(group):
            return "a Job reached its retry limit" if group.is_stopped else "a workload ran whole"
        if group.spec.cluster in self._world.unreachable:
            return ""
        self._release_lost_pods(group)
        if not (cluster := self._truth.find_room(group)):
            return "no cluster had room for a workload"
        self._stuck_s[name] += 1
        if self._stuck_s[name] > RECOVERY_S + 4 * self._world.plan.restart_after_s:
            raise self._build_violation(group, f"does not run whole, although {cluster} has room")
        command = _COMMAND.search(";".join(self._list_messages(group)))
        self._advised_s[name] = self._advised_s[name] + 1 if command else 0
        if command and self._advised_s[name] > PATIENCE_S:
            self._advised_s[name] = 0
            await self._run_command(group, command[1])
        return ""

    def _release_lost_pods(self, group: Controller) -> None:
        """Run `mcs release` for the pods of a StatefulSet that are terminating in a lost cluster.

        As on an unreachable node, only a person can know that such a pod has stopped.
        """
        world, logged = self._world, self._world.checkers.logged
        for pod, _, _ in group.members if group.spec.kind == "StatefulSet" else ():
            targets = {each.target for each in logged.list_placements(pod.uid)[-1:]}
            if pod.deleting and not pod.gone and targets & world.unreachable & logged.lost:
                world.append_command(OperatorAction.RELEASE, pod.cluster, pod.name)

    async def _run_command(self, group: Controller, command: str) -> None:
        if not (obstacle := self._find_obstacle(group)):
            raise self._build_violation(group, "names a command, although mcs could restart it")
        self._world.mechanisms.reached.add(f"a person had to act because {obstacle}")
        self._world.note("", f"the owner runs {command}")
        self._events.pop(group.spec.name, None)
        if "get pdb" in str(self._list_messages(group)) and self._world.plan.seed % 2:
            # The message offers two remedies, and half of the runs use each of them.
            group.spec = replace(group.spec, budget=None)
            self._advised_s[group.spec.name] = -EVICTION_RETRY_S
        elif isinstance(group, JobController) and f"/{group.spec.name} --type=merge" in command:
            await send_request(group.suspend_and_resume)
        else:
            named = [each for each in group.active if each.pod.name in command.split()]
            if isinstance(group, JobController) and group.count_retries() < len(named):
                raise self._build_violation(group, "names a command that makes it fail")
            await send_request(partial(group.delete, named))

    def _record_event(self, _cluster: str, resource: str, event: Json) -> None:
        if resource == EVENTS.path() and event["reason"].startswith("Group"):
            for name, group in self._groups.items():
                if any(each.pod.uid == event["involvedObject"]["uid"] for each in group.active):
                    self._events[name] = event["message"]

    def _list_messages(self, group: Controller) -> list[str]:
        """List the messages that `kubectl describe` shows for a workload's pods."""
        statuses = (each.pod.manifest["status"] for each in group.active)
        conditions = (each for status in statuses for each in status.get("conditions") or ())
        messages = [each.get("message") for each in conditions]
        # A Kubernetes Event remains after its advice has become outdated. Include its message only
        # while the event log shows that the group still needs a manual restart.
        transitions, spec = self._world.checkers.journal.checker.groups.transitions, group.spec
        name = spec.name if spec.size else f"{spec.kind}/{spec.name}"
        if any(e.obstacle for e in transitions.list_recoveries((spec.cluster, NAMESPACE, name))):
            messages.append(self._events.get(spec.name))
        return list(filter(None, messages))

    def _find_obstacle(self, group: Controller) -> str:
        """Return the true reason why mcs must not restart a workload by itself, or ""."""
        running, spec = len(self._truth.list_running(group)), group.spec
        if group.count_retries() < running:
            return "no controller would replace the members"
        if not group.allows_evictions(1):
            return "a budget denied the evictions"
        succeeded = spec.replicas - len(group.list_ordinals())
        has_size = spec.kind in {"Job", "JobSet"} and 0 < spec.size <= running + succeeded
        is_elastic = spec.kind == "RayCluster" and running >= spec.size
        is_elastic |= spec.kind == "StatefulSet" and not spec.size
        return "the members still did useful work" if running and (has_size or is_elastic) else ""

    def _build_violation(self, group: Controller, problem: str) -> Violation:
        running = [f"{each.pod.name} in {name}" for each, name in self._truth.list_running(group)]
        details = f"running: {running}, messages: {sorted(set(self._list_messages(group)))}"
        text = f"{group.spec.kind} {group.spec.name} {problem} ({details})"
        return Violation("I16", text, self._world.clock.monotonic())
