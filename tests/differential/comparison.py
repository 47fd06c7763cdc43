"""Compares what happened to the plain workload with what happened to the elected workload."""

from collections import Counter
from dataclasses import dataclass

from tests.differential.cases import SOURCE


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """What has happened to a workload so far.

    Attributes:
        runs: The uid of the user's pod and the cluster, for each start on a real node.
        started: The number of user's pods whose status shows that their containers started.
        succeeded: The number of user's pods in the phase Succeeded.
        failed: The number of user's pods in the phase Failed.
        refusal: The error with which the API server refused the pod, if no pod exists.
        evicted: The uids of the user's pods that mcs has evicted. The numbers exclude these pods.
        used_unknown_autoscaler: Whether the source got nodes from a pool that mcs does not know.
    """

    runs: tuple[tuple[str, str], ...] = ()
    started: int = 0
    succeeded: int = 0
    failed: int = 0
    refusal: str = ""
    evicted: frozenset[str] = frozenset()
    used_unknown_autoscaler: bool = False

    @property
    def is_remote(self):
        return any(cluster != SOURCE for _, cluster in self.runs)

    @property
    def summary(self):
        if self.failed:
            return "failed"
        if self.started:
            return "started remotely" if self.is_remote else "started locally"
        return "refused" if self.refusal else "Pending"


def summarize_pods(pods, refusal):
    """Return the outcome of a workload, given all pods that it has had in any cluster."""
    own = [pod for pod in pods if not pod.is_delegate]
    evicted = frozenset(pod.owner_uid for pod in own if pod.is_evicted)
    own = [pod for pod in own if not pod.is_evicted]
    runs = [(pod.owner_uid, pod.cluster) for pod in pods if pod.has_started and pod.has_real_node]
    return Outcome(
        runs=tuple(runs),
        started=sum(pod.has_started and pod.owner_uid in dict(runs) for pod in own),
        succeeded=sum(pod.phase == "Succeeded" for pod in own),
        failed=sum(pod.phase == "Failed" for pod in own),
        refusal="" if own or evicted else refusal,
        evicted=evicted,
    )


def list_violations(workload, elected):
    """Return what an elected workload must never do, whatever happens to the plain workload."""
    violations = [
        f"a pod ran in {cluster}, which its rules exclude"
        for cluster in sorted({cluster for _, cluster in elected.runs})
        if cluster not in workload.allowed_clusters
    ]
    starts = Counter(uid for uid, _ in elected.runs)
    violations += [f"a pod started {count} times" for count in starts.values() if count > 1]
    if (kept := len(starts.keys() - elected.evicted)) > workload.replicas:
        violations.append(f"{kept} pods started for {workload.replicas} replicas")
    if elected.evicted and not workload.may_restart:
        violations.append("a pod was evicted, although it has no group to restart")
    return violations


def list_shortfalls(workload, plain, elected):
    """Return how the elected workload is worse off than the plain workload so far."""
    clusters = {cluster for uid, cluster in elected.runs if uid not in elected.evicted}
    # A group may be split while it moves, and may choose another cluster after its pods have ended.
    if workload.group in {"gang", "one"} and workload.exit_code is None and len(clusters) > 1:
        return [f"the group is split between {' and '.join(sorted(clusters))}"]
    if workload.group and _may_group_wait(workload, plain, elected):
        return []
    if SOURCE not in workload.allowed_clusters:
        # The user has ruled out the only cluster in which the plain workload can run.
        return []
    shortfalls = []
    if elected.started < plain.started:
        shortfalls.append(f"{plain.started} plain and {elected.started} elected pods started")
    if elected.succeeded < plain.succeeded:
        shortfalls.append(f"{plain.succeeded} plain and {elected.succeeded} elected pods succeeded")
    has_ended = elected.failed or elected.refusal
    if plain.failed and plain.started and not elected.failed:
        shortfalls.append("the plain pod exited with an error, but the elected pod did not fail")
    elif (plain.failed or plain.refusal) and not (has_ended or elected.is_remote):
        shortfalls.append(
            f"the plain pod {'failed' if plain.failed else 'was refused'}, but the elected pod "
            "was not refused, did not fail, and did not run in another cluster"
        )
    return shortfalls


def _may_group_wait(workload, plain, elected):
    """Return whether one of the guarantee's exceptions for pod groups applies."""
    if plain.used_unknown_autoscaler and workload.group == "gang" and workload.replicas > 1:
        return True
    # If the source cannot run the whole group, mcs may keep the group for another cluster. In a
    # group of size 1, the first pod must start anyway.
    return 0 < plain.started < workload.replicas and (workload.group != "one" or elected.started)
