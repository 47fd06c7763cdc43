"""Checks that an elected pod is never worse off than the same pod without the annotation (I12).

The expected outcome of each probe follows from the plan alone, and the real outcome from the pods
in the API servers. This module uses no code of mcs and does not read the event log.

- A probe that would start in its source cluster starts in some cluster before its deadline.
- A probe that only other clusters can run starts too, if such a cluster shows capacity for it. The
  exception is a probe that got a node in its source, where it has the outcome of a plain pod.
- A probe fails if no cluster can run it and a kubelet of its source would refuse it. It also fails
  if the kubelets of all clusters that its rules allow would refuse it.
- A probe never starts twice, and never starts in a cluster that its rules exclude.
"""

from __future__ import annotations

from enum import Enum
from typing import Final

from simulator.checkers.object_history import ObjectHistory, TrackedPod
from simulator.checkers.violations import Violations
from simulator.plan import NEVER_S, AutoscalerKind, ClusterPlan, ObstacleKind, Plan, Probe

PROMISED_NODE_TIMEOUT_S: Final = 900.0
"""Time for which mcs waits for a node after an autoscaler has reported a scale-up."""
ATTEMPT_OVERHEAD_S: Final = 8.0
"""Allowance for the steps of one attempt that the timeouts of the policy do not cover."""
RECOVERY_S: Final = 30.0
"""Allowance for restarts, leader elections and resyncs after the last fault."""


class Outcome(Enum):
    """What happens to a pod. The values are used in the message of a violation."""

    STARTS = "start"
    FAILS = "fail"
    WAITS = "wait"


def predict_plain_outcome(probe: Probe, cluster: ClusterPlan) -> Outcome:
    """Return what would happen to a probe as an ordinary pod of a cluster."""
    obstacle = probe.obstacles.get(cluster.name)
    kind = obstacle.kind if obstacle is not None and not obstacle.until_s else None
    has_node = probe.milli <= max(cluster.nodes) and kind is not ObstacleKind.NODES
    if not has_node and not _can_scale_up(cluster):
        return Outcome.WAITS
    if kind is ObstacleKind.KUBELET:
        return Outcome.FAILS
    return Outcome.STARTS if kind in {None, ObstacleKind.NODES} else Outcome.WAITS


def predict_elected_outcome(probe: Probe, clusters: tuple[ClusterPlan, ...]) -> Outcome:
    """Return the outcome that mcs owes to a probe. `WAITS` means that mcs owes no outcome."""
    allowed = [cluster for cluster in clusters if probe.allows(cluster.name)]
    outcomes = {cluster.name: predict_plain_outcome(probe, cluster) for cluster in allowed}
    reachable = [
        outcomes[cluster.name]
        for cluster in allowed
        if cluster.name == probe.cluster or _shows_capacity(cluster, probe)
    ]
    if Outcome.STARTS in reachable:
        return Outcome.STARTS
    refused_everywhere = bool(allowed) and reachable == [Outcome.FAILS] * len(allowed)
    if refused_everywhere or outcomes.get(probe.cluster) is Outcome.FAILS:
        return Outcome.FAILS
    return Outcome.WAITS


def compute_deadline_s(probe: Probe, plan: Plan) -> float:
    """Return the time by which a probe must have reached the outcome that mcs owes to it."""
    timings = plan.timings
    begin_s = max(probe.at_s, *(obstacle.until_s for obstacle in probe.obstacles.values()), 0)
    if len(plan.probes) < len(plan.workload) or plan.faults:
        begin_s = max(begin_s, plan.fault_phase_s) + (RECOVERY_S if plan.faults else 0)
    bound_s = float(timings.grow_after_s + timings.backoff_max_s)
    for cluster in plan.clusters:
        timeout_s = timings.grow_within_s if cluster.machines else timings.stuck_after_s
        bound_s += 4 * timeout_s + ATTEMPT_OVERHEAD_S
        if cluster.boot_s >= NEVER_S:
            bound_s += PROMISED_NODE_TIMEOUT_S
        if cluster.sold_out_s < NEVER_S:
            begin_s = max(begin_s, cluster.sold_out_s)
    return begin_s + bound_s


def _can_scale_up(cluster: ClusterPlan) -> bool:
    has_autoscaler = bool(cluster.machines) and cluster.autoscaler is not AutoscalerKind.ABSENT
    return has_autoscaler and max(cluster.boot_s, cluster.sold_out_s) < NEVER_S


def _shows_capacity(cluster: ClusterPlan, probe: Probe) -> bool:
    """Return whether a cluster's nodes or its declared node pool appear to fit a probe."""
    has_pool = bool(cluster.machines) and cluster.declares_pool
    return not probe.unlisted_resource and (probe.milli <= max(cluster.nodes) or has_pool)


class GuaranteeChecker:
    """A checker that compares the outcome of each probe with the outcome that mcs owes to it."""

    def __init__(self, plan: Plan, history: ObjectHistory, violations: Violations) -> None:
        self._plan, self._history, self._violations = plan, history, violations

    def list_undecided(self) -> list[str]:
        """Check all probes, and list the probes that have yet to reach their expected outcome."""
        self.check_starts()
        return [probe.name for probe in self._plan.probes if not self._is_decided(probe)]

    def check_starts(self) -> None:
        """Check that no probe has started twice, or in a cluster that its rules exclude."""
        for probe in self._plan.probes:
            started = self._list_started(probe)
            if len(started) > 1:
                self._report(probe, f"started twice, as {started[0]} and as {started[1]}")
            for pod in started:
                if not probe.allows(pod.cluster):
                    self._report(probe, f"started in {pod.cluster}, which its rules exclude")

    def _is_decided(self, probe: Probe) -> bool:
        """Return whether a probe needs no more time, and report a wrong or overdue outcome."""
        plan = self._plan
        owed = predict_elected_outcome(probe, plan.clusters)
        if owed is Outcome.WAITS or self._list_started(probe):
            return True
        pod = self._find_original(probe)
        if pod is not None and self._has_real_node(pod):
            source = next(cluster for cluster in plan.clusters if cluster.name == probe.cluster)
            # A Binding is permanent, so mcs cannot help a pod that a kubelet of its source blocks.
            owed = predict_plain_outcome(probe, source)
            if owed is Outcome.WAITS:
                return True
        if pod is not None and pod.phase == "Failed":
            reason = pod.manifest["status"].get("reason")
            if owed is Outcome.STARTS:
                self._report(probe, f"failed ({reason}), though a cluster can run it")
            elif reason != "SysctlForbidden":
                self._report(probe, f"failed with the reason {reason}, not that of the kubelet")
            return True
        deadline_s = compute_deadline_s(probe, plan)
        if self._violations.now_s() > deadline_s:
            self._report(probe, f"did not {owed.value} by its deadline at {deadline_s:.0f} s")
        return False

    def _find_original(self, probe: Probe) -> TrackedPod | None:
        """Return the pod that the user created for a probe, or None if it does not exist yet."""
        pods = self._history.pods.values()
        return next((p for p in pods if (p.cluster, p.name) == (probe.cluster, probe.name)), None)

    def _list_started(self, probe: Probe) -> list[TrackedPod]:
        """List the pods of a probe, including its delegates, that have run on a real node."""
        return [
            pod
            for pod in self._history.pods.values()
            if pod.manifest["spec"]["containers"][0]["image"] == probe.name
            and pod.started
            and self._has_real_node(pod)
        ]

    def _has_real_node(self, pod: TrackedPod) -> bool:
        # The simulator names each real node after its cluster.
        return pod.node.startswith(f"{pod.cluster}-")

    def _report(self, probe: Probe, text: str) -> None:
        self._violations.add("I12", f"pod {probe.cluster}/{probe.name} {text}")
