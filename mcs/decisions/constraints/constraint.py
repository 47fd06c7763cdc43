"""The interface of a constraint, which is a rule that limits where pods may run.

To add a rule, subclass `Constraint` in a new module, override the methods that the rule needs, and
add the class to `registry`. Single pods, groups, preemption, scale-up, relocation, reservations and
all explanations then obey the rule, because they share one `Evaluator`.

A constraint receives a whole equivalence class, and is never called for a single node.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Final, NamedTuple, Protocol

from mcs.decisions.capacity.node_chooser import NodeChoice, NodeChooser
from mcs.decisions.capacity.preemptible import RunningPods
from mcs.decisions.capacity.scores import ClusterScores
from mcs.decisions.capacity.shapes import PassFlags
from mcs.decisions.policies.candidates import Column
from mcs.events.constraints import Requirement
from mcs.events.decisions import Excluded
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey, VerdictsByCluster
from mcs.projections.membership import ClusterMember
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy
from mcs.projections.state import State


class FleetView(Protocol):
    """The part of the cycle's `Evaluator` that a constraint may use.

    Attributes:
        clusters: The names of the targets, sorted. Arrays with a value per cluster have this order.
        scores: The capacity of the real nodes, including the bookings of this cycle.
    """

    state: State
    clusters: tuple[str, ...]
    scores: ClusterScores
    running: RunningPods

    @property
    def prospective(self) -> NodeChooser | None:
        """The nodes that autoscalers can add, or None if no cluster can scale up."""

    def read_hint(self, hint: Hint) -> object:
        """Return the current value of the part of the state that a hint tracks."""

    def list_allowed_clusters(self, pods: EquivalenceClass) -> tuple[str, ...]:
        """Return the clusters that no constraint excludes for these pods."""

    def get_open_flags(self, pods: EquivalenceClass) -> PassFlags:
        """Return for each cluster whether the constraints allow one more of these pods there."""

    def adapt(self, pods: EquivalenceClass, cluster: str) -> EquivalenceClass:
        """Return the pods with the requests and node constraints that they have in a cluster."""

    def score_clusters(self, pods: EquivalenceClass) -> dict[str, int]:
        """Return the score of each cluster that can run one more of these pods."""


class Hint(NamedTuple):
    """A part of the state whose change can make a refused pod fit.

    This corresponds to a queueing hint of kube-scheduler. Each cycle calls
    `read(fleet, *arguments)`, and tries the parked pods again if the result has changed. With
    `is_condition`, it tries them again only if the result is true, whatever it was before.

    A hint with a `scope` is read only after a change in that namespace, to the claim with that
    `<namespace>/<name>`, or to the replicas with that selector. Thousands of such hints therefore
    do not slow down a cycle.
    """

    read: Callable[..., object]
    arguments: tuple[Hashable, ...] = ()
    scope: str = ""
    is_condition: bool = False


EVERY_CYCLE: Final = Hint(lambda _: object())
"""A hint that always counts as changed, so that the pods are retried in every cycle."""


class PodBooking(NamedTuple):
    """A pod that a cycle has placed on a node, or has booked there tentatively.

    Attributes:
        pods: The pod's equivalence class, with the requests that it has in the cluster.
        node: The cluster and the node. The node is empty for a pod that waits in its source.
        is_joint: Whether the pod is booked together with the other members of its group.
    """

    pods: EquivalenceClass
    node: NodeChoice
    is_joint: bool = False


class Constraint:
    """A rule that limits where pods may run. Each cycle creates its own instance."""

    def __init__(self, fleet: FleetView) -> None:
        self.fleet = fleet
        self.state = fleet.state

    def applies_to(self, pods: EquivalenceClass) -> bool:
        """Return whether the rule affects these pods. If not, the evaluator skips the rule."""
        return True

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return the parts of the state on which the rule's results for these pods depend.

        The free capacity, the pods themselves and cluster-scoped objects need no hint. The default
        is always correct, but makes every cycle evaluate the pods again.
        """
        return (EVERY_CYCLE,)

    def find_exclusion(self, pods: EquivalenceClass, target: ClusterMember) -> Excluded | None:
        """Return why the pods may not run in a target, or None if they may.

        The result is cached until a hint changes, so it must not depend on bookings.
        """
        return None

    def get_exclusion_key(self, pods: EquivalenceKey) -> Hashable:
        """Return a cache key with the pod properties that determine which clusters are excluded.

        All classes with the same key share their cached exclusions.
        """
        return pods

    def find_required_cluster(self, pods: EquivalenceClass) -> str:
        """Return the cluster to which the pods are permanently tied, or "" if there is none.

        An example is the cluster that stores the pods' data. mcs never withdraws a stuck pod from
        that cluster. A member of an inferred group runs there even if its group runs elsewhere.
        This method excludes no cluster, so the rule must also implement `find_exclusion`.
        """
        return ""

    def list_tied_pods(self, placements: Sequence[Placement]) -> Iterable[str]:
        """Return the UIDs of other pods that must be withdrawn together with `placements`."""
        return ()

    def adapt(self, pods: EquivalenceClass, cluster: str) -> EquivalenceClass:
        """Return the pods with the requests and node constraints that they have in a cluster.

        A rule restricts the nodes of a cluster by adding a node affinity or a node selector here.
        """
        return pods

    def restrict_new_nodes(self, pods: EquivalenceClass) -> Sequence[Requirement]:
        """Return the label requirements for any node that an autoscaler adds for the pods."""
        return ()

    def list_stages(self, pods: EquivalenceClass) -> Iterable[EquivalenceClass]:
        """Return variants of the pods to try in turn, from the most to the least restricted.

        Each variant is called a *stage*, and a pod is placed in the first stage that fits. The
        stages may depend on bookings. A group uses only the allowed clusters of a stage, and
        ignores its node constraints.
        """
        return (pods,)

    def list_stage_rules(self, pods: EquivalenceClass) -> Iterable[str]:
        """Return the names of the rules that `list_stages` applies, for display in `mcs why`."""
        return ()

    def count_allowed(self, pods: EquivalenceClass) -> Column | None:
        """Return how many more of these pods may run in each cluster, or None for no limit."""
        return None

    def book(self, booking: PodBooking) -> None:
        """Record a booked pod, so that the rule takes it into account for the rest of the cycle."""

    def unbook(self, booking: PodBooking) -> None:
        """Stop counting a pod that was booked in this cycle, or that was placed earlier."""

    def list_booking_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return the hints that count as changed when one of these pods is placed.

        The cycle then retries the refused pods that depend on those hints. For example, placing one
        replica can allow another replica to satisfy its spread constraint.
        """
        return self.list_hints(pods)

    def explain(self, pods: EquivalenceClass, verdicts: VerdictsByCluster) -> VerdictsByCluster:
        """Return why this rule keeps the pods out of clusters, as a new verdict for each cluster.

        This covers the clusters that `list_stages` or `count_allowed` excludes.

        `verdicts` holds the verdicts before this rule is applied. Some clusters may be missing from
        it.
        """
        return {}

    def add_group_verdicts(self, proxy: Proxy, verdicts: VerdictsByCluster) -> VerdictsByCluster:
        """Return `verdicts`, with a reason for each cluster that allows a pod but not its gang."""
        return verdicts
