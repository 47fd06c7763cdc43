"""The outcomes that pods and claims must reach after all faults have ended (I2).

- A pod ends if some node has room for it, and has or can get all of its volumes.
- Once all pods are gone, no claim is held or terminating. Each used claim is Bound, and has the
  requested capacity unless consent was withdrawn.
- A guest claim or volume remains only for a Bound claim or for retained data.

A pod may stay Pending in these cases:

- An administrator has deleted its guest claim. mcs must not provide an empty replacement.
- Its claim is held for an unreachable target, where a pod may already have written data.
- It shares its claim with a pod that can run only in a target whose provisioner fails. If the
  claim got its volume in another cluster, that pod could never run (seed 70000453).
- It was bound to the virtual node of a lost target, and now fits only in its source. Kubernetes
  cannot undo a binding, so the pod's status must advise the user to create the pod again.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from mcs.kubernetes.kinds import NODES, PODS, Node
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES, PersistentVolumeClaim
from mcs.kubernetes.volumes.locations import SELECTED_NODE, find_held_location
from mcs.lifecycle.user_messages import RECREATE_POD
from mcs.names import VIRTUAL_NODE_PREFIX
from mcs.testing.api_server import Json
from mcs.testing.storage.objects import (
    get_annotation,
    get_capacity,
    get_claim_names,
    get_request,
    is_reachable,
    is_terminating,
)
from simulator.clusters import NAMESPACE
from simulator.storage_cluster import ClusterWithStorage
from simulator.volume_plan import MountClaims
from simulator.volumes.datasets import ORIGIN, Dataset, DatasetChecker
from simulator.world import World


class VolumeOutcomes:
    """A view of all clusters that shows which outcomes are still missing."""

    def __init__(
        self, clusters: Mapping[str, ClusterWithStorage], datasets: DatasetChecker, world: World
    ) -> None:
        self._clusters, self._datasets, self._keys = clusters, datasets, world.keys
        self._world = world

    def list_claims(self, *, guests: bool) -> list[tuple[ClusterWithStorage, Json, Dataset]]:
        """List the guest claims or the users' claims, each with its cluster and dataset."""
        return [
            (cluster, claim, dataset)
            for cluster in self._clusters.values()
            for claim in cluster.api.objects(VOLUME_CLAIMS)
            if (dataset := self._datasets.find(get_request(claim)))
            and guests == (dataset.cluster != cluster.name)
        ]

    def list_nodes(self, source: str, name: str, cluster: str) -> list[str]:
        """List the nodes of a cluster that have or can get the volume for a claim of `source`."""
        return [
            node
            for _, claim, dataset in self.list_claims(guests=False)
            if (dataset.cluster, dataset.name) == (source, name)
            for node in sorted(self._clusters[cluster].nodes)
            if self._can_mount(self._clusters[cluster], node, claim, dataset)
        ]

    def list_runnable(self, pods: Sequence[MountClaims]) -> list[MountClaims]:
        """List the pods that could run, among the given unfinished pods."""
        waiting = {
            (get_annotation(pod, ORIGIN).split()[0], name)
            for cluster in self._clusters.values()
            if cluster.storage.provisioner.failure
            for pod in cluster.api.objects(PODS)
            if self._keys.proxy_uid_label in pod["metadata"].get("labels", ())
            for name in get_claim_names(pod)
        }
        runnable = [pod for pod in pods if self._could_run(pod)]
        blocked = waiting & {
            (pod.cluster, name) for pod in pods if pod not in runnable for name in pod.claims
        }
        return [p for p in runnable if blocked.isdisjoint((p.cluster, name) for name in p.claims)]

    def _could_run(self, pod: MountClaims) -> bool:
        """Return whether some node has room for a pod, and has or can get all of its volumes."""
        source = self._clusters[pod.cluster]
        claims = [
            (claim, dataset)
            for cluster, claim, dataset in self.list_claims(guests=False)
            if cluster is source
            and dataset.name in pod.claims
            and not (is_terminating(claim) or dataset.destroyed_in)
        ]
        if len(claims) < len(pod.claims):
            return False
        allowed = [each for each in self._clusters.values() if "target" in each.plan.roles]
        if pod.plain and not any(self._is_remote(source, claim) for claim, _ in claims):
            allowed = [source]
        stored = source.api.find(PODS, pod.name, NAMESPACE)
        if stored and _must_be_recreated(stored):
            allowed = [each for each in allowed if each is not source]
        return any(
            all(self._can_mount(cluster, node, *claim) for claim in claims)
            for cluster in allowed
            for node in cluster.nodes
            if pod.pin in {"", cluster.name} and cluster.sizes[node] >= pod.milli
        )

    def list_leftovers(self) -> Iterator[str]:
        """Describe each cleanup, binding or expansion that is still due after all pods are gone."""
        bound = []
        for source, claim, dataset in self.list_claims(guests=False):
            is_bound = claim["status"]["phase"] == "Bound"
            bound += [dataset] * is_bound
            metadata = claim["metadata"]
            if is_terminating(claim):
                yield f"the deletion of {dataset}"
            elif dataset.destroyed_in:
                continue
            elif self._keys.claim_hold in {*metadata.get("labels", ()), *metadata["finalizers"]}:
                yield f"the end of the hold on {dataset}"
            elif dataset.disk and not is_bound:
                yield f"the binding of {dataset}"
            elif (
                dataset.disk
                and get_capacity(claim["status"]) < get_request(claim)
                and _has_consent(source, self._clusters[dataset.disk.cluster])
            ):
                yield f"the expansion of {dataset}"
        for cluster, guest, dataset in self.list_claims(guests=True):
            is_elsewhere = dataset.disk is not None and dataset.disk.cluster != cluster.name
            state = guest["metadata"]["labels"].get(self._keys.guest_state_label)
            is_kept = dataset in bound or (dataset.is_retained and dataset.is_discarded)
            if is_elsewhere or not is_kept or state == "abandoned":
                yield f"the deletion of the {state} guest claim in {cluster.name} for {dataset}"
        for cluster in self._clusters.values():
            for volume in cluster.api.objects(VOLUMES):
                owner = self._datasets.find(get_capacity(volume["spec"]))
                if owner is None or not (owner in bound or owner.is_retained):
                    yield f"the deletion of volume {cluster.name}/{volume['metadata']['name']}"

    def _is_remote(self, source: ClusterWithStorage, claim: Json) -> bool:
        volume = source.storage.objects.find_bound_volume(claim)
        return volume is not None and source.storage.provisioner.find_disk(volume) is None

    def _can_mount(
        self, cluster: ClusterWithStorage, node: str, claim: Json, dataset: Dataset
    ) -> bool:
        """Return whether a node has or can get the volume for a user's claim."""
        source = self._clusters[dataset.cluster]
        if _is_cordoned(cluster, node) or _is_cordoned(source, VIRTUAL_NODE_PREFIX + cluster.name):
            return False
        held = find_held_location(
            msgspec.convert(claim, PersistentVolumeClaim), source.name, self._keys
        )
        if held and held.cluster in self._world.unreachable:
            return False
        if self._is_remote(source, claim):
            return any(
                _can_provide(cluster, node, guest)
                for target, guest, owner in self.list_claims(guests=True)
                if target is cluster and owner is dataset
            )
        if cluster is source:
            return _can_provide(cluster, node, claim)
        return (
            source.storage.objects.waits_for_consumer(claim)
            and not get_annotation(claim, SELECTED_NODE)
            and not (source.plan.lacks_claim_policy or cluster.storage.provisioner.failure)
            and _has_consent(source, cluster)
        )


def _must_be_recreated(pod: Json) -> bool:
    """Return whether a pod cannot return to its source, and its status names the remedy."""
    is_bound = pod["spec"].get("nodeName", "").startswith(VIRTUAL_NODE_PREFIX)
    return is_bound and RECREATE_POD in str(pod["status"])


def _is_cordoned(cluster: ClusterWithStorage, node: str) -> bool:
    stored = cluster.api.find(NODES, node) or {}
    return bool(stored.get("spec", {}).get("unschedulable"))


def _has_consent(source: ClusterWithStorage, target: ClusterWithStorage) -> bool:
    return source is target or (source.exports_claims and target.accepts_claims)


def _can_provide(cluster: ClusterWithStorage, node: str, claim: Json) -> bool:
    """Return whether a node has or can get the volume for a claim in the node's own cluster."""
    if volume := cluster.storage.objects.find_bound_volume(claim):
        return is_reachable(volume, msgspec.convert(cluster.api.find(NODES, node), Node))
    return not cluster.storage.provisioner.failure
