"""Checks that an elected pod is never worse off than the same pod without the annotation (I12).

The expected outcome of each probe follows from the plan alone, and the real outcome from the pods
in the API servers. This module uses no code of mcs and does not read the event log.

- A probe that would start in its source cluster starts in some cluster before its deadline. It
  also starts during a long outage of NATS or the scheduler.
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
from simulator.cluster_plan import AutoscalerKind, ClusterPlan
from simulator.plan import NEVER_S, NatsDown, ObstacleKind, Pause, Plan, Probe

# The following times are stated in the manual. They are repeated here, so that a change to a
# constant of mcs does not move the deadlines unnoticed.
GATE_S: Final = 10.0
"""Time for which a pod keeps the gate of mcs if no cluster has room, or if it has another gate."""
UNHANDLED_S: Final = 10.0
"""Time after which a pod that no scheduler has looked at counts as stuck."""
AUTOSCALER_REACTION_S: Final = 30.0
"""Time that a refused pod waits in its source for a scale-up before the pod fails."""
PROMISED_NODE_TIMEOUT_S: Final = 900.0
"""Time for which mcs waits for a node after an autoscaler has reported a scale-up."""

FALLBACK_S: Final = 40.0
"""Time within which a pod starts in its source while no scheduler is active.

mcs removes the gate after 20 seconds. The rest allows for another gate and for a scale-up.
"""
ATTEMPT_OVERHEAD_S: Final = 5.0
"""Allowance for verifying a hold, and for the delays of the simulated controllers."""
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
    allowed = [cluster for cluster in clusters if _is_allowed(probe, cluster)]
    outcomes = {cluster.name: predict_plain_outcome(probe, cluster) for cluster in allowed}
    reachable = [outcomes[cluster.name] for cluster in _list_candidates(probe, clusters)]
    if Outcome.STARTS in reachable:
        return Outcome.STARTS
    refused_everywhere = bool(allowed) and reachable == [Outcome.FAILS] * len(allowed)
    if refused_everywhere or outcomes.get(probe.cluster) is Outcome.FAILS:
        return Outcome.FAILS
    return Outcome.WAITS


def compute_deadline_s(probe: Probe, plan: Plan) -> float:
    """Return the time by which a probe must have reached the outcome that mcs owes to it."""
    ends_s = [obstacle.until_s for obstacle in probe.obstacles.values()]
    ends_s += [cluster.sold_out_s for cluster in plan.clusters if cluster.sold_out_s < NEVER_S]
    begin_s = max(probe.at_s, *ends_s, 0)
    if _must_fall_back(probe, plan, until_s=begin_s + FALLBACK_S):
        return begin_s + FALLBACK_S
    if len(plan.probes) < len(plan.workload) or plan.faults:
        begin_s = max(begin_s, plan.fault_phase_s) + (RECOVERY_S if plan.faults else 0)
    timings = plan.timings
    bound_s = timings.grow_after_s + timings.backoff_max_s + GATE_S * (1 + probe.last_gate)
    if predict_elected_outcome(probe, plan.clusters) is Outcome.FAILS:
        bound_s += AUTOSCALER_REACTION_S
    return begin_s + bound_s + sum(_compute_detour_s(probe, each, plan) for each in plan.clusters)


def _compute_detour_s(probe: Probe, cluster: ClusterPlan, plan: Plan) -> float:
    """Return the time that a probe may spend in one cluster.

    This allows two attempts, because an attempt can begin just before an obstacle ends elsewhere.
    The second attempt gets twice as much time as the first.
    """
    timings, obstacle = plan.timings, probe.obstacles.get(cluster.name)
    timeout_s = timings.grow_within_s if cluster.machines else timings.stuck_after_s
    is_unhandled = obstacle is not None and obstacle.kind is ObstacleKind.NO_SCHEDULER
    overhead_s = ATTEMPT_OVERHEAD_S + (UNHANDLED_S if is_unhandled else 0)
    promised_s = PROMISED_NODE_TIMEOUT_S if cluster.boot_s >= NEVER_S else 0
    return 3 * timeout_s + 2 * (overhead_s + promised_s)


def _must_fall_back(probe: Probe, plan: Plan, *, until_s: float) -> bool:
    """Return whether a probe must start in its source during an outage of NATS or the scheduler."""
    if not any(
        isinstance(fault, Pause | NatsDown)
        and fault.at_s < probe.at_s
        and fault.at_s + fault.for_s > until_s
        for fault in plan.faults
    ):
        return False
    source = next(cluster for cluster in plan.clusters if cluster.name == probe.cluster)
    return _is_allowed(probe, source) and predict_plain_outcome(probe, source) is Outcome.STARTS


def _is_allowed(probe: Probe, cluster: ClusterPlan) -> bool:
    return "target" in cluster.roles and probe.allows(cluster.name)


def _may_fail_early(probe: Probe, clusters: tuple[ClusterPlan, ...]) -> bool:
    """Return whether each cluster that can run a probe is remote, and first rejects the probe.

    mcs cannot know that such a rejection is temporary, so the cluster counts as tried.
    """
    rejections = {ObstacleKind.ADMISSION, ObstacleKind.IMAGE}
    rejecting = {name for name, each in probe.obstacles.items() if each.kind in rejections}
    return all(
        cluster.name in rejecting - {probe.cluster}
        for cluster in _list_candidates(probe, clusters)
        if predict_plain_outcome(probe, cluster) is Outcome.STARTS
    )


def _list_candidates(probe: Probe, clusters: tuple[ClusterPlan, ...]) -> list[ClusterPlan]:
    """List the clusters in which mcs must give a probe a chance."""
    return [
        cluster
        for cluster in clusters
        if _is_allowed(probe, cluster)
        and (cluster.name == probe.cluster or _shows_capacity(cluster, probe))
    ]


def _can_scale_up(cluster: ClusterPlan) -> bool:
    has_autoscaler = bool(cluster.machines) and cluster.autoscaler is not AutoscalerKind.ABSENT
    return has_autoscaler and max(cluster.boot_s, cluster.sold_out_s) < NEVER_S


def _shows_capacity(cluster: ClusterPlan, probe: Probe) -> bool:
    """Return whether a cluster's nodes or its declared node pool appear to fit a probe."""
    has_pool = bool(cluster.machines) and cluster.declares_pool
    return not probe.unlisted_resource and (probe.milli <= max(cluster.nodes) or has_pool)


class GuaranteeChecker:
    """A checker that compares the outcome of each probe with the outcome that mcs owes to it.

    Attributes:
        undecided: The probes that had not reached their expected outcome at the last check.
    """

    def __init__(self, plan: Plan, history: ObjectHistory, violations: Violations) -> None:
        self.undecided = plan.probes
        self._plan, self._history, self._violations = plan, history, violations

    def check(self) -> None:
        """Check all probes, and update `undecided`."""
        self._check_starts()
        self.undecided = [probe for probe in self.undecided if not self._is_decided(probe)]

    def _check_starts(self) -> None:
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
        deadline_s = compute_deadline_s(probe, plan)
        if owed is Outcome.WAITS or self._list_started(probe):
            return True
        pod = self._find_original(probe)
        if pod is not None and pod.on_real_node:
            source = next(cluster for cluster in plan.clusters if cluster.name == probe.cluster)
            # A Binding is permanent, so mcs cannot help a pod that a kubelet of its source blocks.
            owed = predict_plain_outcome(probe, source)
            if owed is Outcome.WAITS:
                return True
        if pod is not None and pod.phase == "Failed":
            reason = pod.manifest["status"].get("reason")
            if owed is Outcome.STARTS and not _may_fail_early(probe, plan.clusters):
                self._report(probe, f"failed ({reason}), though a cluster can run it")
            elif reason != "SysctlForbidden":
                self._report(probe, f"failed with the reason {reason}, not that of the kubelet")
            return True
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
            and pod.on_real_node
        ]

    def _report(self, probe: Probe, text: str) -> None:
        self._violations.add("I12", f"pod {probe.cluster}/{probe.name} {text}")
