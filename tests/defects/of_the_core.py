"""Defects in folding and deciding, which also affect the checkers that replay the log."""

from mcs.decisions import cycle, cycle_frames
from mcs.decisions.capacity import node_columns, node_fit
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.groups import gang_placement, gang_scheduling
from mcs.decisions.placement.deferrals import DeferralWriter
from mcs.decisions.placement.placement_cycle import PlacementCycle
from mcs.decisions.upkeep import withdrawals
from mcs.events import codec
from mcs.projections import decision_folds, observation_folds
from mcs.projections.backlog import ProxyTable
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.inventory import Inventory
from mcs.projections.membership import Membership
from mcs.projections.scheduling_queue import SchedulingQueue
from mcs.projections.state import State
from tests.defects.defect import Defect, Edit

OF_THE_CORE = (
    Defect(
        "a placement books nothing on its node",
        ("I5",),
        (
            Edit(
                decision_folds._fold_placements,
                "state.inventory.allocate(event.placement, *place, event.requests, booking=True)",
                "pass",
            ),
        ),
    ),
    Defect(
        "the pods of one cycle ignore each other's bookings",
        ("I5",),
        (Edit(Evaluator._book_node, "if node:", "if False:"),),
    ),
    Defect(
        "an ended delegate keeps its capacity",
        ("I2", "I5"),
        (
            Edit(
                observation_folds._apply_delegate_report,
                "_record_run(state, placement)\n                state.inventory.free_allocation",
                "_record_run(state, placement)\n                (lambda _: None)",
            ),
        ),
    ),
    Defect(
        "capacity is released twice",
        ("I3", "I5", "crash"),
        (Edit(Inventory.free_allocation, "self.placed.pop(key, None)", "self.placed.get(key)"),),
    ),
    Defect(
        "a node accepts any number of pods",
        ("I5",),
        (
            Edit(
                node_columns.get_allocatable,
                "node.allocatable.get(resource, DEFAULT_PODS if resource == PODS else 0)",
                "1000 if resource == PODS else node.allocatable.get(resource, 0)",
            ),
        ),
    ),
    Defect(
        "a cordoned node accepts pods",
        ("I5",),
        (Edit(node_fit.find_node_exclusion, "if node.cordoned:", "if False:"),),
    ),
    Defect(
        "an incomplete gang is placed",
        ("I5",),
        (
            Edit(
                gang_placement.count_needed_members,
                "return short if short <= waiting else None",
                "return min(short, waiting)",
            ),
        ),
    ),
    Defect(
        "members of a gang go to different clusters",
        ("I5",),
        (
            Edit(
                gang_scheduling.book_together,
                "spread=spread)",
                "spread=True)",
            ),
        ),
    ),
    Defect(
        "a late member of a gang goes to another cluster",
        ("I5",),
        (
            Edit(
                gang_scheduling.place_group,
                "_find_group_cluster(state, members, active)",
                '""',
            ),
        ),
    ),
    Defect(
        "a repeated frame is folded again",
        ("I6",),
        (
            Edit(
                Membership.admit_frame,
                "and not from_gap:\n            return FrameAdmission.OLD",
                "and not from_gap:\n            return FrameAdmission.ACCEPTED",
            ),
        ),
    ),
    Defect(
        "a frame is accepted after a gap",
        ("I6",),
        (
            Edit(
                Membership.admit_frame,
                "counts = follows and not channel.broken and channel.number >= 0",
                "counts = channel.number >= 0",
            ),
        ),
    ),
    Defect(
        "a resync does not repair its channel",
        ("I2", "I6"),
        (
            Edit(
                Membership.admit_frame,
                "channel.broken = False",
                "pass",
            ),
        ),
    ),
    Defect(
        "a resync keeps nodes and pods that it did not report",
        ("I5",),
        (
            Edit(
                observation_folds._fold_resync_completed,
                "state.inventory.remove_unlisted(source, resync)",
                "pass",
            ),
        ),
    ),
    Defect(
        "a resync whose start was stored twice never completes",
        ("I2", "I5", "I6"),
        (Edit(Membership.complete_resync, "started < state.resync", "started != state.resync"),),
    ),
    Defect(
        "a resync may start with any frame number",
        ("I2", "I6"),
        (Edit(Membership.admit_frame, "counts = follows or channel.broken", "counts = True"),),
    ),
    Defect(
        "a released delegate that never ran keeps its capacity",
        ("I2", "I5"),
        (Edit(Inventory.cancel_booking, "self.free_allocation(key)", "pass"),),
    ),
    Defect(
        "a frame is accepted on another cluster's subject",
        ("I9",),
        (
            Edit(
                codec.decode_observation,
                "if (frame.cluster, frame.channel) != (cluster, channel):",
                "if frame.channel != channel:",
            ),
        ),
    ),
    Defect(
        "the digest of proxies omits a field",
        ("I3",),
        (
            Edit(
                ProxyTable.digest,
                "self._digest.compute(self.proxies.get)",
                "self._digest.compute(\n"
                "        lambda uid: (proxy := self.proxies.get(uid))\n"
                "        and msgspec.structs.replace(proxy, deferred=None)\n"
                "    )",
            ),
        ),
    ),
    Defect(
        "the digest omits the reasons of equivalence classes",
        ("I3",),
        (Edit(ProxyTable.digest, " + self.class_reasons.digest()", ""),),
    ),
    Defect(
        "the digest of proxies misses a change",
        ("I3",),
        (
            Edit(
                ProxyTable.refresh_phase_and_indexes,
                "self._digest.mark_changed(uid)",
                "uid in self.queue._queued or self._digest.mark_changed(uid)",
            ),
        ),
    ),
    Defect(
        "the scheduler stops at an unreadable frame",
        ("I2", "I8", "crash"),
        (Edit(State.observe, "except BadFrame:", "except LogLost:"),),
    ),
    Defect(
        "the frames of a cycle are ordered by iterating over a set",
        ("determinism",),
        (
            Edit(
                cycle_frames.build_cycle_frames,
                "for subject in sorted(by_subject)",
                "for subject in {*by_subject}",
            ),
        ),
    ),
    Defect(
        "a cluster is declared lost by the scheduler's clock instead of log time",
        ("I4", "I7"),
        (
            Edit(
                cycle._decide_cluster,
                "state.elapsed_ms - member.last_seen_ms",
                "__import__('asyncio').get_running_loop().time() * 1000 - member.last_seen_ms",
            ),
        ),
    ),
    Defect(
        "a waiting proxy keeps its first reason",
        ("I2",),
        (
            Edit(
                EquivalenceClass.list_pods_with_stale_reasons,
                "if each.reasons != reasons]",
                "if not each.reasons]",
            ),
            Edit(DeferralWriter.defer, "if pods.id and not uids and", "if False and"),
        ),
    ),
    Defect(
        "an unschedulable pod blocks all others",
        ("I2", "I8"),
        (
            Edit(
                PlacementCycle._evaluate,
                "if attempt.refusal is not None:",
                "if attempt.refusal is not None:\n            return False",
            ),
        ),
    ),
    Defect(
        "a pod that a kubelet refused is not placed again",
        ("I2",),
        (
            Edit(
                withdrawals._decide_placement_end,
                "(placement.is_rejected_by_kubelet",
                "(False",
            ),
        ),
    ),
    Defect(
        "a cluster that once failed a pod is never tried again",
        ("I2", "I3"),
        (
            Edit(
                SchedulingQueue.advance_time,
                "while self._backoffs and",
                "while False and",
            ),
        ),
    ),
    Defect(
        "the placement of a deleted proxy is not withdrawn",
        ("I2",),
        (
            Edit(
                withdrawals._decide_proxy_end,
                "if not (proxy.deleting or proxy.gone):",
                "if not proxy.gone:",
            ),
        ),
    ),
    Defect(
        "a deleted proxy is released while its delegate runs",
        ("I7",),
        (
            Edit(
                withdrawals._decide_proxy_end,
                "live = state.ledger.get_live_placement(proxy.uid)",
                "live = None",
            ),
        ),
    ),
    Defect(
        "placements of a lost cluster are released",
        ("I1", "I7"),
        (
            Edit(
                decision_folds.fold_decision,
                "ClusterRecovered():\n",
                "ClusterRecovered():\n"
                "            state.ledger.mark_target_removed(event.cluster)\n",
            ),
        ),
    ),
    Defect(
        "placements of a removed cluster are never released",
        ("I2",),
        (
            Edit(
                withdrawals._decide_placement_end, "if placement.needs_proxy_release:", "if False:"
            ),
        ),
    ),
)
