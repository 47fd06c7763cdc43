"""Defects that make autoscalers add two nodes for one pod."""

from mcs.decisions import relocation
from tests.defects.defect import Defect, Edit

HAS_NO_PATIENCE = Defect(
    "a pod is moved to another cluster while its new node still boots",
    ("I11",),
    (
        Edit(
            relocation._is_late,
            "policy.grow_within_s if waits_for_node(state, placement) else policy.stuck_after_s",
            "policy.stuck_after_s",
        ),
    ),
)

OF_AUTOSCALING = (HAS_NO_PATIENCE,)
