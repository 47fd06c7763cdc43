"""The behavior that each schema version has added, as named switches.

A stored cycle must be recomputed with the logic of the scheduler that wrote it. A change of the
fold or of a decision therefore needs a new schema version, and a switch in this module.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Annotated, Final, NamedTuple, get_type_hints

SCHEMAS_WITH_NEW_STATE: Final = (4, 5, 7, 8, 9, 12, 13, 14, 15, 16, 17, 21)
"""The schema versions whose events produce a state that an older scheduler cannot compute."""


class SchemaFeatures(NamedTuple):
    """The switches of one schema version. Each annotation names the version that added the switch.

    Attributes:
        delayed_delegates: A target backs off after it has reported `delegate.delayed`.
        local_pods: A pod can run in its source without a delegate.
        autoscaling: Node pools offer prospective nodes.
        ungated_pods: A waiting pod can lose its gate, so that its source can bind it.
        retry_order: Failed attempts are counted for each cluster, and untried clusters come first.
        group_runs: A pod group has separate runs, and a gang that starts in part is withdrawn.
        runtime_classes: A pod gets the overhead and the node selector of the target's RuntimeClass.
        unplanned_scale_ups: A delegate can wait for a new node that mcs has not planned.
        unpreemptible_devices: Preemption frees no DRA devices.
        tenancy: A target's TenancyPolicy limits its sources.
        short_details: A deferral shortens the details of its verdicts.
        metered_resizes: The usage of a pod follows an in-place resize.
        checked_node_names: A node with a name that Kubernetes does not allow is skipped.
        oversized_verdicts: A verdict says whether a pod is too large for every node.
        second_gang_order: A mixed gang that does not fit is tried in a second order.
        elect_labels: Agents report the labels that elect all pods of a namespace.
        stable_pauses: Every cycle evaluates the pods whose reservation is paused.
        size_limits: Nodes, requests and single decisions have size limits.
        whole_queue: Every cycle considers all waiting pods and all clusters, in queue order.
            Reservations and the reasons for waiting are reviewed a few at a time.
        shared_constraints: Frames and the state hold equal large constraints only once.
        shared_reasons: A deferral applies to all pods of an equivalence class.
        topology_everywhere: Topology rules also apply to inferred groups and to relocation.
        overdue_objects: An inferred group waits for a member that lacks a ConfigMap or a Secret.
        failover: Failed and silent clusters come last, and a placement can be revoked.
        group_recovery: A group that runs only in part restarts in a cluster where it fits.
        patient_evictions: Evictions do not count as denied while their group makes progress.
        inferred_rollouts: Outdated members do not keep an inferred group from starting.
        revoked_reservations: The revocation of a placement ends its pod's earlier reservation.
        volumes: A new claim follows its first pod, and a pod runs where its volumes are.
        unrecorded_bindings: A local pod counts toward its node's usage as soon as kube-scheduler
            binds it, even if mcs has not placed the pod.
        fair_sharing: A scheduler can turn on fair sharing for a new log.
        pod_lifetimes: Reservations do not wait for long-lived pods, and admit pods that are
            expected to end in time. Long-lived pods are packed together.
        needed_reservations: A pod reserves a node only if later pods could overtake it.
        replacement_claims: A gang's storage verdict counts the claims of replacement members.
        unusable_bookings: A stuck pod that cannot be bound to its booked node frees that node.
        lending: The pods of a preemptible source give way to the pods of their target.
        sized_preemption: A job preempts other sources only if all of it fits in the entitlement.
        displaced_bookings: A source at its share leaves room for pods that lost their booked nodes.
        single_exemptions: A source gets no exemption while the job of its last one holds capacity.
        share_tolerance: A large job may reserve nodes while its team is ahead by at most one pod.
        overridden_reservations: A reservation ends if other pods of its source use its nodes while
            a team with a smaller share waits.
        gangs_reserve_first: Under fair sharing, gangs reserve before all but starving pods, and
            the older single pods of their namespace honor that reservation.
        stable_owners_pass: The result of the owners' pass does not depend on which pods are parked,
            even for groups and for pods with topology rules.
        placement_consent: A namespace can restrict its targets without opening its Services.
        free_preferred_nodes: A preferred node affinity counts only for nodes with room for the pod.
        lasting_timeouts: A reservation keeps its timeout if it moves but awaits the same pod.
        abandoned_nodes: A reservation avoids a node that it left while the awaited pod still ran.
        placement_users: A placement names the user who created the pod.
        start_summaries: The scheduler summarizes the log whenever enough has been appended, so
            that a starting agent reads only the end of the log.
        recorded_builds: The state keeps the builds of the scheduler and the agents, which would
            otherwise be lost when their first events are trimmed.
        checked_early_ends: A fair cycle that ends early still ends conflicting reservations.
    """

    delayed_delegates: Annotated[bool, 2]
    local_pods: Annotated[bool, 3]
    autoscaling: Annotated[bool, 4]
    ungated_pods: Annotated[bool, 7]
    retry_order: Annotated[bool, 7]
    group_runs: Annotated[bool, 7]
    runtime_classes: Annotated[bool, 7]
    unplanned_scale_ups: Annotated[bool, 7]
    unpreemptible_devices: Annotated[bool, 7]
    tenancy: Annotated[bool, 8]
    short_details: Annotated[bool, 8]
    metered_resizes: Annotated[bool, 8]
    checked_node_names: Annotated[bool, 9]
    oversized_verdicts: Annotated[bool, 9]
    second_gang_order: Annotated[bool, 9]
    elect_labels: Annotated[bool, 9]
    stable_pauses: Annotated[bool, 11]
    size_limits: Annotated[bool, 12]
    whole_queue: Annotated[bool, 12]
    shared_constraints: Annotated[bool, 12]
    shared_reasons: Annotated[bool, 12]
    topology_everywhere: Annotated[bool, 12]
    overdue_objects: Annotated[bool, 13]
    failover: Annotated[bool, 13]
    group_recovery: Annotated[bool, 13]
    patient_evictions: Annotated[bool, 14]
    inferred_rollouts: Annotated[bool, 14]
    revoked_reservations: Annotated[bool, 14]
    volumes: Annotated[bool, 15]
    unrecorded_bindings: Annotated[bool, 15]
    fair_sharing: Annotated[bool, 16]
    pod_lifetimes: Annotated[bool, 16]
    needed_reservations: Annotated[bool, 16]
    replacement_claims: Annotated[bool, 16]
    unusable_bookings: Annotated[bool, 16]
    lending: Annotated[bool, 16]
    sized_preemption: Annotated[bool, 17]
    displaced_bookings: Annotated[bool, 17]
    single_exemptions: Annotated[bool, 17]
    share_tolerance: Annotated[bool, 17]
    overridden_reservations: Annotated[bool, 17]
    gangs_reserve_first: Annotated[bool, 17]
    stable_owners_pass: Annotated[bool, 18]
    placement_consent: Annotated[bool, 19]
    free_preferred_nodes: Annotated[bool, 19]
    lasting_timeouts: Annotated[bool, 19]
    abandoned_nodes: Annotated[bool, 20]
    # Programs create this class by its fields, so the switches of later releases need defaults.
    placement_users: Annotated[bool, 21] = False
    start_summaries: Annotated[bool, 21] = False
    recorded_builds: Annotated[bool, 21] = False
    checked_early_ends: Annotated[bool, 21] = False


_FIRST_SCHEMAS: Final[list[int]] = [
    hint.__metadata__[0] for hint in get_type_hints(SchemaFeatures, include_extras=True).values()
]


@lru_cache(maxsize=64)
def get_features(schema: int) -> SchemaFeatures:
    """Return the switches that apply while a schema version is active."""
    return SchemaFeatures._make(schema >= first for first in _FIRST_SCHEMAS)
