"""Defects that make an elected pod worse off than a plain pod, or that break the hold."""

from mcs.agent.feedback.adoption import PodAdopter
from mcs.agent.local_wait.controller import LocalWaitController
from mcs.agent.observer.unhandled_pods import UnhandledPodTimer
from mcs.decisions.constraints import backoff as retry_order
from mcs.decisions.placement import relocation
from mcs.kubernetes import pod_state
from mcs.lifecycle import gate, local_wait
from simulator.plan_generator import FIRST_HIDDEN_RULES_SEED, FIRST_RESERVATIONS_SEED
from tests.defects.defect import Defect, Edit


def build_defect(what, invariant, *edits):
    return Defect(what, (invariant,), edits, first_seed=FIRST_HIDDEN_RULES_SEED)


OF_THE_GUARANTEE = (
    build_defect(
        "a pod for which mcs finds no cluster keeps its gate",
        "I12",
        Edit(local_wait._get_head_start_s, "max(gated_s,", "max(math.inf,"),
    ),
    build_defect(
        "a gated pod does not fall back while no scheduler is active",
        "I12",
        Edit(local_wait._get_head_start_s, "if view.falls_back", "if False"),
    ),
    build_defect(
        "a pod that fell back during an outage is not adopted",
        "I12",
        Edit(PodAdopter.may_adopt, "return TARGET in", "return False and TARGET in"),
    ),
    build_defect(
        "mcs keeps its gate although another gate waits to be the last one",
        "I12",
        Edit(local_wait._give_way_to_other_gates, "state is not PodState.GATED", "True"),
    ),
    build_defect(
        "untried clusters do not come first",
        "I12",
        Edit(retry_order.list_search_stages, "range(len(tried))", "()"),
    ),
    build_defect(
        "a delegate that no scheduler handles does not count as stuck",
        "I12",
        Edit(UnhandledPodTimer.find_problem, "if is_handled or", "if True or"),
    ),
    build_defect(
        "a stuck pod returns to its source only if mcs sees capacity there",
        "I12",
        Edit(relocation._returns_to_source, "if not proxy.may_wait_locally or", "if True or"),
    ),
    build_defect(
        "a pod that every kubelet refuses never fails",
        "I12",
        Edit(local_wait._fail_if_refused, "if deferred is None or", "if True or"),
    ),
    build_defect(
        "a refused pod fails although a cluster is left",
        "I12",
        Edit(
            local_wait._fail_if_refused,
            "if is_any_cluster_left(",
            "if False and is_any_cluster_left(",
        ),
        Edit(local_wait._fail_if_refused, "if not waits:", "if True:"),
    ),
    build_defect(
        "the manifest of a pod without a gate is sent before the pod is held",
        "I1",
        Edit(LocalWaitController.may_send_manifest, "return is_held and", "return True or"),
    ),
    Defect(
        "a former proxy is adopted, and gets a placement ID again",
        ("I1",),
        (
            Edit(
                pod_state.is_former_proxy, "return has_finalizer(pod, keys) or", "return False and"
            ),
        ),
        first_seed=FIRST_RESERVATIONS_SEED,
    ),
    build_defect(
        "a late request can remove a newer hold",
        "I1",
        Edit(gate._get_preconditions, ', "resourceVersion": pod.metadata.resource_version', ""),
    ),
)
