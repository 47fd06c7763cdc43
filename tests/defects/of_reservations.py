"""Defects that let a pod starve, or that break the rules of node reservations."""

from mcs.agent.executor import steering
from mcs.decisions.evaluation.reserved import ReservedCapacity
from mcs.decisions.placement.placement_builder import PlacementBuilder
from mcs.decisions.reservations import node_search, releases
from mcs.decisions.reservations.planner import ReservationPlanner
from simulator.plan_generator import FIRST_RESERVATIONS_SEED
from tests.defects.defect import Defect, Edit


def build_defect(what, *edits):
    return Defect(what, ("I13",), edits, first_seed=FIRST_RESERVATIONS_SEED)


OF_RESERVATIONS = (
    build_defect(
        "no pod reserves nodes",
        Edit(ReservationPlanner.is_candidate, "if not self.is_active or", "if True or"),
    ),
    build_defect(
        "a placement does not list the reserved nodes to avoid",
        Edit(PlacementBuilder._list_avoided, "if not (reserved.honored or", "if True or ("),
    ),
    build_defect(
        "a delegate gets no node affinity against reserved nodes",
        Edit(steering.build_steered_delegate, "if not any(steering):", "if True:"),
    ),
    build_defect(
        "a reservation is not released after its pod has started",
        Edit(releases.release_finished_reservations, "if cause is not None and", "if False and"),
    ),
    build_defect(
        "a reservation never stalls",
        Edit(
            ReservationPlanner._review_usable, "if self._now_s < current.review_at_s:", "if True:"
        ),
    ),
    build_defect(
        "a pod with any deadline may use reserved nodes",
        Edit(ReservedCapacity._ends_in_time, " <= left_s", ""),
    ),
    build_defect(
        "a pod with any expected run time may use reserved nodes",
        Edit(ReservedCapacity._ends_in_time, " <= self.get_longest_estimate_s(event)", ""),
    ),
    build_defect(
        "reservations ignore the share that a cluster allows",
        Edit(node_search.count_reservable_nodes, "member.heartbeat.reservable_percent", "100"),
    ),
    build_defect(
        "another pod reserves the nodes of a stalled reservation at once",
        Edit(ReservationPlanner._handle_stall, "for node in current.nodes", "for node in ()"),
    ),
)
