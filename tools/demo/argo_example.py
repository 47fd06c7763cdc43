"""Runner for the workflows in `examples/argo`, on two real control planes.

Argo runs in cluster1. System pods leave enough free capacity for three steps of 200m CPU in
cluster1, and for four steps in cluster2. With `containers`, each cluster has a real node, and steps
run with Argo's executor. Otherwise each cluster has three KWOK nodes, which run no containers.

    async with ArgoExample() as example:
        result = await example.run("multi-cluster-parallel")
"""

import asyncio
import time
from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from mcs.demo.clusters import NODE_ALLOCATABLE, SYSTEM_PODS
from mcs.demo.scenarios import DemoClusterCapacity, compute_demo_cluster_capacity
from mcs.kubernetes.pods.proxy import is_proxy_spec
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.names import Keys
from mcs.projections.state import State
from mcs.quantities import CPU, parse
from tools.cluster.api import Object
from tools.cluster.controlplane import ControlPlane
from tools.demo.argo_federation import ArgoFederation
from tools.federation import Federation
from tools.third_party.argo import ArgoController

FOLDER = Path(__file__).parents[2] / "examples" / "argo"
CLUSTERS = ("cluster1", "cluster2")
NAMESPACE = "default"
TIMEOUT_S = 300.0
STEP_SLOTS = {"cluster1": 3, "cluster2": 4}
"""The number of workflow steps that fit into each cluster at the same time."""
STEP_MILLICORES = 200
_WORKFLOW_LABEL = "workflows.argoproj.io/workflow"
_NODE_NAME_ANNOTATION = "workflows.argoproj.io/node-name"
_PODS_PATH = f"/api/v1/namespaces/{NAMESPACE}/pods"
_POLL_INTERVAL_S = 0.25
_keys = Keys()


@dataclass(kw_only=True)
class StepPod:
    """The pods of one workflow step.

    Times are Unix seconds. Kubernetes timestamps have no fractions of a second.

    Attributes:
        name: The name of the pod that Argo created.
        label: The name of the step in the workflow.
        pod: The pod that Argo created in cluster1.
        worker: The pod that runs the containers. It is `pod` itself or its delegate, and is empty
            until the delegate exists.
        cluster: The cluster of `worker`.
    """

    name: str
    label: str
    pod: Object
    worker: Object = field(default_factory=dict)
    cluster: str = ""

    @property
    def is_local(self) -> bool:
        """Whether the step is a local pod of cluster1, and not a proxy."""
        return not is_proxy_spec(self.pod["spec"])

    @property
    def elected(self) -> bool:
        """Whether mcs chooses the step's cluster."""
        return (
            not self.is_local or _keys.placement_annotation in self.pod["metadata"]["annotations"]
        )

    @property
    def created_s(self) -> float:
        """The time at which Argo created the pod."""
        return parse_timestamp(self.pod["metadata"]["creationTimestamp"])

    @property
    def node(self) -> str:
        """The name of the real node that runs the step, or an empty string."""
        return str(self.worker.get("spec", {}).get("nodeName", ""))

    @property
    def times(self) -> tuple[float | None, float | None]:
        """The start and end time of the main container, each None until it is known."""
        for status in self.worker.get("status", {}).get("containerStatuses", []):
            if status["name"] == "main":
                state = status.get("state", {})
                ended = state.get("terminated", {})
                began = ended.get("startedAt") or state.get("running", {}).get("startedAt")
                return _parse_optional_timestamp(began), _parse_optional_timestamp(
                    ended.get("finishedAt")
                )
        return None, None


@dataclass(kw_only=True)
class WorkflowResult:
    """The result of a finished workflow.

    `took_s` is the time from its submission until Argo reported its end.
    """

    name: str
    phase: str
    took_s: float
    workflow: Object
    steps: list[StepPod]


class ArgoExample:
    """An async context manager that runs both clusters and the Argo controller."""

    def __init__(self, *, containers: bool = False) -> None:
        self.containers = containers
        self._argo = ArgoFederation(*CLUSTERS) if containers else None
        self.federation = self._argo.federation if self._argo else Federation(*CLUSTERS)
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        async with AsyncExitStack() as stack:
            if self._argo:
                self.argo = (await stack.enter_async_context(self._argo)).argo
                for name in CLUSTERS:
                    await self._limit_free_capacity(name)
            else:
                await stack.enter_async_context(self.federation)
                for name in CLUSTERS:
                    await self._set_up_kwok_cluster(name)
                source = self.federation.planes[CLUSTERS[0]]
                self.argo = await stack.enter_async_context(ArgoController(source))
            await self.federation.wait(
                "the scheduler knows all nodes and pods", self._is_inventory_complete
            )
            self._stack = stack.pop_all()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._stack.aclose()

    async def read_capacities(self) -> dict[str, DemoClusterCapacity]:
        """Return the free capacity of each cluster, as folded from the log."""
        state = await self._fold_state()
        return {name: compute_demo_cluster_capacity(state.inventory, name) for name in CLUSTERS}

    async def run(
        self, file: str, progress: Callable[[float, list[StepPod]], None] = lambda _, __: None
    ) -> WorkflowResult:
        """Submit `examples/argo/<file>.yaml` in cluster1 and wait until it ends."""
        plane = self.federation.planes[CLUSTERS[0]]
        begun = time.monotonic()
        output = await plane.kubectl(
            *("create", "-f", str(FOLDER / f"{file}.yaml"), "-n", NAMESPACE, "-o", "name")
        )
        name = output.strip().rpartition("/")[2]
        watching = asyncio.create_task(self._report_progress(name, begun, progress))
        try:
            path = f"/apis/argoproj.io/v1alpha1/namespaces/{NAMESPACE}/workflows/{name}"
            workflow = await plane.api.wait(path, _has_ended, TIMEOUT_S)
        finally:
            watching.cancel()
        took_s = time.monotonic() - begun
        steps = await self.list_steps(name)
        phase = str(workflow["status"]["phase"])
        return WorkflowResult(name=name, phase=phase, took_s=took_s, workflow=workflow, steps=steps)

    async def list_steps(self, workflow: str) -> list[StepPod]:
        """Return the current steps of a workflow, in the order in which Argo created them."""
        pods = {
            name: await plane.api.items(_PODS_PATH)
            for name, plane in self.federation.planes.items()
        }
        steps: dict[str, StepPod] = {}
        for pod in pods[CLUSTERS[0]]:
            meta = pod["metadata"]
            if meta.get("labels", {}).get(_WORKFLOW_LABEL) != workflow:
                continue
            label = meta["annotations"][_NODE_NAME_ANNOTATION].removeprefix(workflow).lstrip(".[")
            step = StepPod(name=meta["name"], label=label.rpartition(".")[2], pod=pod)
            if step.is_local:
                step.worker, step.cluster = pod, CLUSTERS[0]
            steps[meta["uid"]] = step
        for cluster, items in pods.items():
            for pod in items:
                uid = pod["metadata"].get("labels", {}).get(_keys.proxy_uid_label)
                if uid in steps:
                    steps[uid].worker, steps[uid].cluster = pod, cluster
        return sorted(steps.values(), key=lambda step: (step.created_s, step.label))

    async def _set_up_kwok_cluster(self, name: str) -> None:
        """Give a cluster the objects that Argo needs, three KWOK nodes and their system pods."""
        plane = self.federation.planes[name]
        installed = ["--installed"] if name == CLUSTERS[0] else []
        await plane.apply(
            await self.federation.mcs("manifests", "argo", "--namespace", NAMESPACE, *installed)
        )
        node: dict[str, Any] = {**NODE_ALLOCATABLE, "pods": int(NODE_ALLOCATABLE["pods"])}
        nodes = await plane.add_nodes(3, prefix=f"{name}-n", **node)
        for node_name, pods in zip(nodes, SYSTEM_PODS[name], strict=True):
            for pod, milli in pods.items():
                await _add_system_pod(plane, f"{pod}-{node_name}", node_name, milli)

    async def _limit_free_capacity(self, name: str) -> None:
        """Add a system pod to the cluster's real node, so that only a few steps fit beside it."""
        plane, node_name = self.federation.planes[name], f"{name}-node"
        node = await plane.api.get(f"/api/v1/nodes/{node_name}")
        free = parse(CPU, node["status"]["allocatable"][CPU])
        await _add_system_pod(plane, "system", node_name, free - STEP_SLOTS[name] * STEP_MILLICORES)

    async def _is_inventory_complete(self) -> bool:
        """Return whether the log contains all nodes and system pods."""
        state = await self._fold_state()
        pods = sum(len(pods) for name in CLUSTERS for pods in SYSTEM_PODS[name])
        expected = (len(CLUSTERS), 1) if self.containers else (pods, 3)
        nodes = {len(state.inventory.nodes.get(name, {})) for name in CLUSTERS}
        return (len(state.inventory.allocations), *nodes) == expected

    async def _fold_state(self) -> State:
        log, state = await self.federation.connect(), State()
        try:
            await fold(log, state, await StreamPositions.from_log(log))
        finally:
            await log.close()
        return state

    async def _report_progress(
        self, name: str, begun: float, progress: Callable[[float, list[StepPod]], None]
    ) -> None:
        while True:
            progress(time.monotonic() - begun, await self.list_steps(name))
            await asyncio.sleep(_POLL_INTERVAL_S)


async def _add_system_pod(plane: ControlPlane, name: str, node: str, milli: int) -> None:
    requests = {"cpu": f"{milli}m"}
    container = {"name": "main", "image": "system", "resources": {"requests": requests}}
    body = {"metadata": {"name": name}, "spec": {"nodeName": node, "containers": [container]}}
    await plane.api.create("/api/v1/namespaces/kube-system/pods", body)


def parse_timestamp(text: str) -> float:
    """Convert a Kubernetes timestamp to Unix seconds."""
    return datetime.fromisoformat(text).timestamp()


def _parse_optional_timestamp(text: str | None) -> float | None:
    return parse_timestamp(text) if text else None


def _has_ended(workflow: Object) -> bool:
    return workflow.get("status", {}).get("phase") in {"Succeeded", "Failed", "Error"}
