"""A simulated cluster whose real rules differ from the model that mcs has of the cluster.

The rules are the `Obstacle` entries of the plan's `Probe` items. A cluster recognizes a pod
and its delegates by the label `app`, and mcs can learn of an obstacle only by trying the cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from random import Random
from typing import Any, Final, cast

from mcs.admission.elected_pods import PodRefusal, admit_pod
from mcs.errors import ClusterError, Forbidden
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.kubernetes.kinds import EVENTS, NODES, PODS, Namespace, Pod
from mcs.names import Keys
from mcs.ports import Clock, Cluster, Patch
from mcs.testing.api_server import Json
from mcs.testing.api_server.registry import Request
from mcs.testing.interception import Call, CallInterceptor
from mcs.testing.kube_scheduler import NAME, KubeScheduler
from mcs.testing.kubelet import PodStartFailure
from mcs.testing.node_fit import APP_LABEL, REFUSED_APPS
from simulator.cluster_plan import AutoscalerKind, ClusterPlan
from simulator.clusters import NAMESPACE, SimulatedCluster
from simulator.plan import ObstacleKind, Probe

CUSTOM_SCHEDULER: Final = "custom-scheduler"
"""The `schedulerName` of a probe that some clusters do not schedule."""
LAST_GATE: Final = "simulation.mcs/last"
"""A scheduling gate that its controller removes only when the pod has no other gate."""
QUEUE_GATE: Final = "simulation.mcs/queue"
"""The scheduling gate that the webhook of a cluster adds for the obstacle `GATE`."""

_CONTROLLER_INTERVAL_S: Final = 0.5
_KUBELET_FAILURES: Final = {
    ObstacleKind.IMAGE: PodStartFailure.IMAGE,
    ObstacleKind.KUBELET: PodStartFailure.FORBIDDEN,
}


class WebhookUnavailable(Exception):
    """The error raised when no agent of a cluster is running to serve the webhook."""


class ClusterWithHiddenRules(SimulatedCluster):
    """A cluster whose schedulers, admission, kubelets and autoscaler follow rules of their own.

    Unlike in an ordinary simulated cluster, the webhook of mcs is affected by outages.

    Attributes:
        check_availability: A function that returns why mcs is unavailable, or an empty string if
            mcs is available. It raises `WebhookUnavailable` if no agent is running.
    """

    def __init__(
        self, plan: ClusterPlan, clock: Clock, keys: Keys, random: Random, probes: Sequence[Probe]
    ) -> None:
        super().__init__(plan, clock, keys, random)
        self.check_availability: Callable[[], str] = str
        self._probes = {probe.name: probe for probe in probes}
        self.api.validators.append(self._validate)
        self.kubelet.choose_failure = self._choose_kubelet_failure

    def upgrade_webhook(self, *, schema: int = 0) -> None:  # noqa: ARG002 (no older agents)
        """Install the webhook of mcs, followed by the cluster's own webhook."""
        self.api.mutators[:] = [self._call_mcs_webhook, self._add_queue_gate]

    async def set_up(self, extra_namespaces: Iterable[str] = ()) -> None:
        """Create the cluster's objects, and make its nodes refuse the pods that the plan names."""
        await super().set_up(extra_namespaces)
        await self._update_nodes()

    async def run(self) -> None:
        """Run the kubelets and all controllers until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(super().run())
            for probe in self._probes.values():
                if (obstacle := probe.obstacles.get(self.name)) and obstacle.until_s:
                    tasks.create_task(self._end_obstacle(obstacle.until_s))
                if probe.last_gate and probe.cluster == self.name:
                    tasks.create_task(self._open_last_gate(probe))

    def create_kube_scheduler(self) -> KubeScheduler:
        """Return a scheduler that also serves `CUSTOM_SCHEDULER`, and fails for some pods."""
        scheduler = super().create_kube_scheduler()
        scheduler.serves = lambda pod: (
            pod.spec.scheduler_name in {NAME, CUSTOM_SCHEDULER}
            and self._get_obstacle(pod.metadata.labels) is not ObstacleKind.NO_SCHEDULER
        )
        scheduler.fails = lambda pod: (
            self._get_obstacle(pod.metadata.labels) is ObstacleKind.SCHEDULER_ERROR
        )
        return scheduler

    def connect_autoscaler(self) -> Cluster | None:
        """Return the autoscaler's connection, which drops the Events of a silent autoscaler."""
        if self.plan.autoscaler is AutoscalerKind.SILENT:
            return cast(Cluster, _ConnectionWithoutEvents(self.api))
        return None if self.plan.autoscaler is AutoscalerKind.ABSENT else self.api

    def _get_obstacle(self, labels: Mapping[str, str] | None) -> ObstacleKind | None:
        """Return the obstacle that currently applies to a pod with these labels."""
        probe = self._probes.get((labels or {}).get(APP_LABEL, ""))
        obstacle = probe.obstacles.get(self.name) if probe is not None else None
        if obstacle is None or 0 < obstacle.until_s <= self._clock.monotonic():
            return None
        return obstacle.kind

    async def _call_mcs_webhook(self, pod: Json, _: Namespace) -> Sequence[Mapping[str, object]]:
        """Admit a new pod as the webhook does, or as the API server does if the webhook is down."""
        home = self.name if "target" in self.plan.roles else ""
        try:
            away = self.check_availability()
        except WebhookUnavailable:
            # The API server skips the webhook only for pods whose cluster rules allow this cluster.
            probe = self._probes.get(pod["metadata"]["name"])
            if probe is not None and not (home and probe.allows(home)):
                raise Forbidden("the mcs webhook did not admit the pod", code=403) from None
            return ()
        labels = {CLUSTER_NAME_LABEL: self.name}
        result = admit_pod(
            pod, self._keys, namespace=NAMESPACE, home=home, labels=labels, away=away
        )
        assert not isinstance(result, PodRefusal), result
        return result.operations

    async def _add_queue_gate(self, pod: Json, _: Namespace) -> Sequence[Mapping[str, object]]:
        is_delegate = self._keys.proxy_uid_label in (pod["metadata"].get("labels") or {})
        if is_delegate and self._get_obstacle(pod["metadata"]["labels"]) is ObstacleKind.GATE:
            return [{"op": "add", "path": "/spec/schedulingGates", "value": [{"name": QUEUE_GATE}]}]
        return ()

    def _validate(self, request: Request) -> None:
        if request.verb == "create" and request.kind is PODS and not request.subresource:
            labels = (request.body or {})["metadata"].get("labels")
            if self._get_obstacle(labels) is ObstacleKind.ADMISSION:
                raise Forbidden('admission webhook "policy" denied the request', code=403)

    def _choose_kubelet_failure(self, pod: Pod) -> PodStartFailure | None:
        obstacle = self._get_obstacle(pod.metadata.labels)
        return _KUBELET_FAILURES.get(obstacle) if obstacle is not None else None

    async def _update_nodes(self) -> None:
        """Make the initial nodes refuse the pods with the obstacle `NODES`. New nodes take them."""
        refused = [
            name
            for name in self._probes
            if self._get_obstacle({APP_LABEL: name}) is ObstacleKind.NODES
        ]
        patch = {"metadata": {"annotations": {REFUSED_APPS: ",".join(refused) or None}}}
        for number in range(len(self.plan.nodes)):
            await self.api.patch(NODES, f"{self.name}-n{number + 1}", patch)

    async def _end_obstacle(self, until_s: float) -> None:
        await self._clock.sleep(until_s - self._clock.monotonic() + 1e-6)
        while True:
            try:
                return await self._update_nodes()
            except ClusterError:
                await self._clock.sleep(_CONTROLLER_INTERVAL_S)

    async def _open_last_gate(self, probe: Probe) -> None:
        """Remove `LAST_GATE` from a probe as soon as that gate is the only gate of the pod."""
        patch = {"spec": {"schedulingGates": [{"$patch": "delete", "name": LAST_GATE}]}}
        await self._clock.sleep(probe.at_s)
        while True:
            await self._clock.sleep(_CONTROLLER_INTERVAL_S)
            if any(
                pod["metadata"]["name"] == probe.name
                and pod["spec"].get("schedulingGates") == [{"name": LAST_GATE}]
                for pod in self.api.objects(PODS)
            ):
                try:
                    await self.api.patch(
                        PODS, probe.name, patch, namespace=NAMESPACE, type=Patch.STRATEGIC
                    )
                except ClusterError:
                    continue
                return


class _ConnectionWithoutEvents(CallInterceptor):
    async def intercept(self, call: Call) -> Any:
        """Send every request except for the creation of an Event."""
        if call.method == "create" and call.arguments[0] is EVENTS:
            return None
        return await call.proceed()
