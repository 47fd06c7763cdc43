"""A minimal workflow engine that runs steps as pods, like Argo Workflows.

A step's pod is created once all the steps in its `after` list have succeeded and fewer than
`parallel` pods are active. If a step fails, the steps that depend on it are omitted.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from mcs.kubernetes.kinds import PODS, Pod
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer
from mcs.testing.kubelet import RUN_FOR

RUN: Final = "mcs.demo/run"
IMAGE: Final = "busybox:1.37"
ENDED: Final = frozenset({"Succeeded", "Failed"})


@dataclass(frozen=True, kw_only=True)
class Step:
    """A workflow step, whose pod requests `cpu` and runs for `run_for_s` seconds."""

    name: str
    run_for_s: float = 10.0
    cpu: str = "200m"
    after: tuple[str, ...] = ()
    annotations: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class WorkflowStepResult:
    """The result of a workflow step.

    Attributes:
        step: The name of the step.
        phase: The final phase of the step's pod, `Gone` if the pod was deleted, or `Omitted` if a
            dependency did not succeed.
        begun_s: When the step began, in seconds since the workflow started.
        ended_s: When the step ended, in seconds since the workflow started.
    """

    step: str
    phase: str
    begun_s: float = 0.0
    ended_s: float = 0.0


async def run_steps(
    cluster: Cluster,
    clock: Clock,
    steps: Sequence[Step],
    *,
    run: str,
    namespace: str = "default",
    parallel: int = 0,
) -> list[WorkflowStepResult]:
    """Run a workflow, and return the outcomes in the order of `steps`.

    At most `parallel` steps run at a time, where 0 means no limit.

    Raises:
        ClusterError: A pod could not be created.
    """
    # A future for the final phase of each pod, by pod name.
    final_phases: dict[str, asyncio.Future[str]] = {}

    def on_change(before: Pod | None, after: Pod | None) -> None:
        phase = after.status.phase if after is not None else "Gone"
        end = final_phases.get((after or before or Pod()).metadata.name)
        if end is not None and not end.done() and phase in {*ENDED, "Gone"}:
            end.set_result(phase)

    informer = Informer(
        cluster,
        PODS,
        clock,
        keep=lambda pod: pod,
        on_change=on_change,
        labels=f"{RUN}={run}",
        fields=f"metadata.namespace={namespace}",
    )
    outcomes: dict[str, asyncio.Task[WorkflowStepResult]] = {}
    slots = asyncio.Semaphore(parallel or max(1, len(steps)))
    start = clock.monotonic()

    async def run_step(step: Step) -> WorkflowStepResult:
        before = [await outcomes[name] for name in step.after]
        if any(outcome.phase != "Succeeded" for outcome in before):
            return WorkflowStepResult(step=step.name, phase="Omitted")
        async with slots:
            begun = clock.monotonic() - start
            end = final_phases[f"{run}-{step.name}"] = asyncio.get_running_loop().create_future()
            await cluster.create(PODS, _manifest(step, run), namespace=namespace)
            phase = await end
        ended = clock.monotonic() - start
        return WorkflowStepResult(step=step.name, phase=phase, begun_s=begun, ended_s=ended)

    async with asyncio.TaskGroup() as group:
        watching = group.create_task(informer.run())
        await informer.synced.wait()
        async with asyncio.TaskGroup() as running:
            outcomes |= {step.name: running.create_task(run_step(step)) for step in steps}
        watching.cancel()
    return [outcomes[step.name].result() for step in steps]


def _manifest(step: Step, run: str) -> dict[str, object]:
    resources = {"requests": {"cpu": step.cpu}}
    command = ["sleep", f"{step.run_for_s:g}"]
    container = {"name": "main", "image": IMAGE, "resources": resources, "command": command}
    return {
        "metadata": {
            "name": f"{run}-{step.name}",
            "labels": {RUN: run},
            "annotations": {RUN_FOR: f"{step.run_for_s:g}", **step.annotations},
        },
        "spec": {"restartPolicy": "Never", "containers": [container]},
    }


# Earlier releases used this name, which must stay importable.
Outcome = WorkflowStepResult
