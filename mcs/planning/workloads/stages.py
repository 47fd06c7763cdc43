"""The stages of a workflow. A stage is a set of pods that run at the same time.

A manifest does not say how long its steps take. This module therefore runs the workflow as if every
pod took equally long. Each stage starts all steps whose predecessors have finished, as far as the
workflow's concurrency limits allow.
"""

from __future__ import annotations

import json
from collections import Counter, deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise

from mcs.errors import CannotTell
from mcs.planning.workloads.expansion_budget import ExpansionBudget
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.templates import PodTemplate


@dataclass(eq=False, slots=True)
class ConcurrencyLimit:
    """A limit on the number of steps that run at the same time, such as `parallelism` or a mutex.

    Attributes:
        free: How many more steps may start.
        waiting: The steps that this limit has kept from starting.
    """

    free: int
    waiting: deque[WorkflowStep] = field(default_factory=deque)


@dataclass(eq=False, slots=True)
class WorkflowStep:
    """A pod in a workflow, or a group of steps. An empty group finishes at once.

    Attributes:
        pod: The step's pod, unless the step is a group or a pause.
        parts: The steps in the group.
        after: The steps in the same group that must finish before this step starts.
        limits: The limits that this step counts against while it runs.
        is_pause: Whether the step takes time although it has no known pod.
        is_daemon: Whether the pod keeps running while the following steps run.
        stops_daemons: Whether the daemons in this group stop when the group finishes.
    """

    pod: PodTemplate | None = None
    parts: Sequence[WorkflowStep] = ()
    after: Sequence[WorkflowStep] = ()
    limits: Sequence[ConcurrencyLimit] = ()
    is_pause: bool = False
    is_daemon: bool = False
    stops_daemons: bool = False


def run_in_sequence(steps: Sequence[WorkflowStep]) -> WorkflowStep:
    """Return a group in which each of the steps starts when the previous step has finished."""
    for previous, step in pairwise(steps):
        step.after = (previous,)
    return WorkflowStep(parts=steps)


def sort_tasks(dependencies: Mapping[str, Sequence[str]], holder: Fields, key: str) -> list[str]:
    """Return the names of the tasks in the list `key`, with each task after its dependencies.

    Raises:
        BadManifest: A dependency does not exist, or the dependencies form a cycle.
    """
    try:
        names = list(TopologicalSorter(dependencies).static_order())
    except CycleError:
        raise holder.build_error(key, "has a cycle: remove one of its dependencies") from None
    for name in names:
        if name not in dependencies:
            raise holder.build_error(key, f"has no task {name[:60]!r}, which another task needs")
    return names


def list_staged_templates(
    workflow: ManifestObject, root: WorkflowStep, budget: ExpansionBudget
) -> list[PodTemplate]:
    """Return the pods of each stage of a workflow, without the stages that repeat an earlier one.

    Raises:
        CannotTell: Some steps can never start.
        BadManifest: The budget is exhausted.
    """
    pods: dict[str, PodTemplate] = {}
    keys: dict[int, str] = {}
    stages: dict[frozenset[tuple[str, int]], Counter[str]] = {}
    for running in _WorkflowRun(budget).run(root):
        stage = Counter[str]()
        for pod in running:
            # The steps of a loop often share one template object, so cache its JSON encoding.
            if id(pod) not in keys:
                keys[id(pod)] = json.dumps((pod.metadata, pod.spec))
                pods.setdefault(keys[id(pod)], pod)
            stage[keys[id(pod)]] += 1
        if stage:
            stages.setdefault(frozenset(stage.items()), stage)
    budget.count_later_stages(max(len(stages) - 1, 0))
    return [
        pods[key]._replace(pods=count, stage=number, workflow=workflow.uid)
        for number, stage in enumerate(stages.values())
        for key, count in stage.items()
    ]


@dataclass(slots=True)
class _Progress:
    """The state of a step during a run.

    Attributes:
        group: The group that contains the step, or None for the whole workflow.
        blockers: The number of steps in `after` that have not finished.
        unfinished: The number of the step's own parts that have not finished.
        followers: The steps that start after this step.
        daemons: The daemons that stop when this step finishes.
    """

    group: WorkflowStep | None
    blockers: int = 0
    unfinished: int = 0
    followers: list[WorkflowStep] = field(default_factory=list)
    daemons: list[WorkflowStep] = field(default_factory=list)


class _WorkflowRun:
    """One run of a workflow in which every pod takes equally long."""

    def __init__(self, budget: ExpansionBudget) -> None:
        self._budget = budget
        self._progress: dict[WorkflowStep, _Progress] = {}
        self._ready = deque[WorkflowStep]()
        self._released: list[ConcurrencyLimit] = []
        self._running: list[WorkflowStep] = []
        self._daemons: dict[WorkflowStep, None] = {}

    def run(self, root: WorkflowStep) -> Iterator[list[PodTemplate]]:
        """Yield the pods of each stage."""
        whole = WorkflowStep(parts=(root,), stops_daemons=True)
        self._progress[whole] = _Progress(None)
        self._ready.append(whole)
        while started := self._start_steps():
            # Every stage lists all running daemons again. Charge that work to the budget, at 10
            # characters for each daemon.
            self._budget.count_characters(10 * len(self._daemons))
            yield [step.pod for step in (*self._daemons, *started) if step.pod is not None]
            for step in started:
                self._finish(step)
        if self._progress[whole].unfinished:
            raise CannotTell(
                "some of its steps can never start, because they wait for each other or for a "
                "limit such as parallelism"
            )

    def _start_steps(self) -> list[WorkflowStep]:
        """Start all steps that can start now, and return the pods and pauses among them."""
        self._running = []
        while self._ready or self._released:
            if not self._released:
                self._try_to_start(self._ready.popleft())
            elif (limit := self._released[-1]).free and limit.waiting:
                self._budget.count_characters(10)
                self._try_to_start(limit.waiting.popleft())
            else:
                self._released.pop()
        return self._running

    def _try_to_start(self, step: WorkflowStep) -> None:
        for limit in step.limits:
            if not limit.free:
                limit.waiting.append(step)
                return
        for limit in step.limits:
            limit.free -= 1
        if step.parts:
            self._progress[step].unfinished = len(step.parts)
            self._progress |= {part: _Progress(step, len(part.after)) for part in step.parts}
            for part in step.parts:
                for earlier in part.after:
                    self._progress[earlier].followers.append(part)
            # Like the controllers, start the parts of this group before the next group.
            self._ready.extendleft(part for part in reversed(step.parts) if not part.after)
        elif step.pod is not None or step.is_pause:
            self._running.append(step)
        else:
            self._finish(step)

    def _finish(self, step: WorkflowStep) -> None:
        progress = self._progress[step]
        if step.is_daemon:
            self._daemons[step] = None
            progress.daemons.append(step)
        else:
            self._release(step)
        if step.stops_daemons:
            for daemon in progress.daemons:
                del self._daemons[daemon]
                self._release(daemon)
        for follower in progress.followers:
            self._progress[follower].blockers -= 1
            if not self._progress[follower].blockers:
                self._ready.append(follower)
        if progress.group is not None:
            outer = self._progress[progress.group]
            outer.daemons += () if step.stops_daemons else progress.daemons
            outer.unfinished -= 1
            if not outer.unfinished:
                self._finish(progress.group)

    def _release(self, step: WorkflowStep) -> None:
        for limit in step.limits:
            limit.free += 1
            self._released.append(limit)
