"""The users who create, mount, expand and delete claims."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final, assert_never

from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.testing.api_server import Json
from mcs.testing.kubelet import RUN_FOR
from mcs.testing.storage.objects import get_request, is_terminating
from mcs.testing.storage.system import build_claim_manifest, build_claim_volumes
from simulator.checkers import Violation
from simulator.checkers.object_history import ENDED
from simulator.clusters import NAMESPACE
from simulator.fault_phase import FaultPhase
from simulator.storage_cluster import RETAINING_CLASS, ClusterWithStorage
from simulator.volume_plan import (
    CreateClaim,
    DeleteClaim,
    DeleteGuestClaim,
    DisruptStorage,
    DrainNode,
    ExpandClaim,
    InterruptAgent,
    LoseLog,
    MountClaims,
    VolumeOperation,
)
from simulator.volumes.datasets import EXPANSION_BYTES, ORIGIN, Dataset, DatasetChecker
from simulator.volumes.disruptions import (
    POLL_S,
    drain_node,
    interrupt_agent,
    restart_with_empty_log,
    send,
    set_trouble,
)
from simulator.volumes.outcomes import VolumeOutcomes
from simulator.world import World

OUTCOME_TIMEOUT_S: Final = 400.0
"""The time that mcs has for each stage of the final checks."""


class ClaimUsers:
    """The users and administrators who perform the volume operations of a plan."""

    def __init__(self, world: World, fault_phase: FaultPhase) -> None:
        self._world, self._fault_phase = world, fault_phase
        self._clusters = {
            name: each
            for name, each in world.clusters.items()
            if isinstance(each, ClusterWithStorage)
        }
        self._reached = world.mechanisms.reached
        self._datasets = DatasetChecker(self._clusters, world.checkers.violations, self._reached)
        self.outcomes = VolumeOutcomes(self._clusters, self._datasets, world)
        self._unfinished: list[MountClaims] = []

    async def perform(self, item: VolumeOperation) -> None:
        """Perform an operation, and return when all of its steps are done."""
        match item:
            case CreateClaim():
                await self._create_claim(item.cluster, item.name, item.storage_class)
            case MountClaims():
                await self._run_pods(item)
            case DeleteClaim():
                await self._delete_claim(item)
            case ExpandClaim():
                await self._expand_claim(item)
            case DeleteGuestClaim():
                if guests := self.outcomes.list_claims(guests=True):
                    cluster, guest, dataset = guests[item.number % len(guests)]
                    dataset.destroyed_in.add(cluster.name)
                    self._reached.add("an administrator deleted a guest claim")
                    await _delete(cluster, guest)
            case DisruptStorage():
                switch = partial(
                    set_trouble, self._world, self._clusters[item.cluster], item.trouble
                )
                await switch(is_active=True)
                if item.for_s:
                    await self._fault_phase.wait(item.for_s)
                    await switch(is_active=False)
            case InterruptAgent():
                await interrupt_agent(self._world, item, self._fault_phase)
            case DrainNode():
                await drain_node(self._world, item, self._fault_phase)
            case LoseLog():
                await restart_with_empty_log(self._world)
            case _:
                assert_never(item)

    async def wait_for_outcomes(self) -> None:
        """Let the pods run, read each claim once more, delete all pods, and wait for the cleanup.

        Raises:
            Violation: An outcome that `simulator.volumes.outcomes` lists is missing (I2).
        """
        await self._wait_for(self._list_runnable_pods)
        readers = [
            MountClaims(at_s=0, cluster=each.cluster, name=f"read-{each.name}", claims=(each.name,))
            for _, _, each in self.outcomes.list_claims(guests=False)
            if each.disk
        ]
        async with asyncio.TaskGroup() as tasks:
            for reader in readers:
                tasks.create_task(self._run_pods(reader))
            await self._wait_for(self._list_runnable_pods)
            for pod in list(self._unfinished):
                api = self._clusters[pod.cluster].api
                await send(partial(api.delete, PODS, pod.name, namespace=NAMESPACE))
            await self._wait_for(
                lambda: (f"the deletion of pod {p.name}" for p in self._unfinished)
            )
        await self._wait_for(self.outcomes.list_leftovers)

    def _list_runnable_pods(self) -> list[str]:
        runnable = self.outcomes.list_runnable(self._unfinished)
        return [f"pod {pod.cluster}/{pod.name}, which could run" for pod in runnable]

    async def _wait_for(self, list_missing: Callable[[], Iterable[str]]) -> None:
        clock = self._world.clock
        end_s = clock.monotonic() + OUTCOME_TIMEOUT_S
        while True:
            await asyncio.sleep(1)
            if not (missing := "; ".join(list_missing())):
                return
            if clock.monotonic() > end_s:
                text = f"recovery timed out after {OUTCOME_TIMEOUT_S:g} s, waiting for {missing}"
                raise Violation("I2", text, clock.monotonic())

    async def _run_pods(self, item: MountClaims) -> None:
        api = self._clusters[item.cluster].api
        self._unfinished.append(item)
        for _ in range(1 + item.replacements):
            await send(lambda: api.create(PODS, self._build_pod(item), namespace=NAMESPACE))
            while pod := api.find(PODS, item.name, NAMESPACE):
                if pod["status"]["phase"] in ENDED and not is_terminating(pod):
                    if item.plain and pod["spec"].get("nodeName", "").startswith("mcs-"):
                        self._reached.add("a plain pod followed its claim")
                    await send(partial(api.delete, PODS, item.name, namespace=NAMESPACE))
                await asyncio.sleep(POLL_S)
            if self._fault_phase.over.is_set():
                break
        self._unfinished.remove(item)

    def _build_pod(self, item: MountClaims) -> Json:
        keys, now_s = self._world.keys, self._world.clock.monotonic()
        annotations = {RUN_FOR: f"{item.run_s:g}", ORIGIN: f"{item.cluster} {now_s}"}
        annotations |= {} if item.plain else {keys.elect_annotation: ""}
        annotations |= {keys.clustername_annotation: item.pin} if item.pin else {}
        resources = {"requests": {"cpu": f"{item.milli}m"}}
        spec = {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 2,
            "containers": [{"name": "main", "image": "work", "resources": resources}],
            "volumes": build_claim_volumes(*item.claims),
        }
        return {"metadata": {"name": item.name, "annotations": annotations}, "spec": spec}

    async def _create_claim(self, cluster: str, name: str, storage_class: str = "") -> None:
        dataset = self._datasets.add(cluster, name, is_retained=storage_class == RETAINING_CLASS)
        await self._submit(dataset, {"storageClassName": storage_class} if storage_class else {})

    async def _submit(self, dataset: Dataset, spec: Json) -> None:
        manifest = build_claim_manifest(dataset.name, str(dataset.size), **spec)
        api = self._clusters[dataset.cluster].api
        await send(partial(api.create, VOLUME_CLAIMS, manifest, namespace=NAMESPACE))

    async def _expand_claim(self, item: ExpandClaim) -> None:
        objects = self._clusters[item.cluster].storage.objects
        if claim := objects.api.find(VOLUME_CLAIMS, item.name, NAMESPACE):
            requests = {"storage": str(get_request(claim) + EXPANSION_BYTES)}
            if await send(
                partial(objects.update, claim, {"spec": {"resources": {"requests": requests}}})
            ):
                self._reached.add("a claim was expanded")

    async def _delete_claim(self, item: DeleteClaim) -> None:
        cluster = self._clusters[item.cluster]
        claim = cluster.api.find(VOLUME_CLAIMS, item.name, NAMESPACE)
        dataset = self._datasets.find(get_request(claim)) if claim else None
        if claim is None or dataset is None or dataset.is_discarded:
            return
        dataset.is_discarded = True
        volume = claim["spec"].get("volumeName")
        if volume and item.retains:
            policy = {"spec": {"persistentVolumeReclaimPolicy": "Retain"}}
            dataset.is_retained |= await send(partial(cluster.api.patch, VOLUMES, volume, policy))
        await _delete(cluster, claim)
        while cluster.api.find(VOLUME_CLAIMS, item.name, NAMESPACE):  # noqa: ASYNC110 (simulated time)
            await asyncio.sleep(POLL_S)
        if not item.recreates or self._fault_phase.over.is_set():
            return
        if volume and dataset.is_retained and item.rebinds:
            self._reached.add("a new claim named a retained volume")
            await send(partial(cluster.api.patch, VOLUMES, volume, {"spec": {"claimRef": None}}))
            spec = {key: claim["spec"][key] for key in ("volumeName", "storageClassName")}
            await self._submit(dataset, spec)
            dataset.is_discarded = False
        else:
            await self._create_claim(item.cluster, item.name)


async def _delete(cluster: ClusterWithStorage, claim: Json) -> None:
    name, uid = claim["metadata"]["name"], claim["metadata"]["uid"]
    await send(partial(cluster.api.delete, VOLUME_CLAIMS, name, namespace=NAMESPACE, uid=uid))
