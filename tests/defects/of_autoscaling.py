"""Defects that make autoscalers add two nodes for one pod."""

from mcs.decisions.placement import relocation
from tests.defects.defect import Defect, Edit

HAS_NO_PATIENCE = Defect(
    "a pod is moved to another cluster while its new node still boots",
    ("I11",),
    (Edit(relocation._is_late, "get_scale_up_timeout_s(state, placement)", "0"),),
)

OF_AUTOSCALING = (HAS_NO_PATIENCE,)
