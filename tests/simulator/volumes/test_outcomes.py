"""The final checks report pods that could run, and work that mcs has left undone."""

import pytest

from mcs.agent.volumes.guest_creator import GuestClaimCreator
from mcs.agent.volumes.guest_states import GuestStateController
from mcs.agent.volumes.placeholders import PlaceholderController
from mcs.agent.volumes.reclaimer import VolumeReclaimer
from simulator.cluster_plan import ClusterPlan
from simulator.plan import DeletePod, Plan
from simulator.runner import run
from simulator.volume_plan import (
    CreateClaim,
    DeleteClaim,
    DisruptStorage,
    ExpandClaim,
    MountClaims,
    StorageTrouble,
)
from simulator.volumes import claim_users

CLAIM = {"cluster": "c1", "name": "a"}
NO_DISK = DisruptStorage(at_s=1, cluster="c2", trouble=StorageTrouble.FAILING_PROVISIONER, for_s=0)


@pytest.mark.parametrize(
    ("controller", "method", "operations", "missing"),
    [
        (GuestClaimCreator, "_reconcile", [], "pod c1/a, which could run"),
        (PlaceholderController, "_bind_if_used", [], "the end of the hold"),
        (PlaceholderController, "_copy_status", [ExpandClaim(at_s=8, **CLAIM)], "the expansion"),
        (
            VolumeReclaimer,
            "_reconcile",
            [DeleteClaim(at_s=8, **CLAIM)],
            "the deletion of volume c2",
        ),
        (
            GuestStateController,
            "_delete",
            [NO_DISK, DeletePod(at_s=5, number=0)],
            "abandoned guest",
        ),
    ],
)
def test_a_controller_that_skips_a_step_is_reported(
    monkeypatch, controller, method, operations, missing
):
    async def skip(*_):
        pass

    monkeypatch.setattr(controller, method, skip)
    monkeypatch.setattr(claim_users, "OUTCOME_TIMEOUT_S", 5)
    pod = MountClaims(at_s=3, claims=("a",), pin="c2", **CLAIM)
    plan = Plan(
        seed=1,
        clusters=tuple(
            ClusterPlan(name=name, nodes=(1000,), disks="node") for name in ("c1", "c2")
        ),
        schedulers=1,
        lost_after_s=20,
        fault_phase_s=10,
        workload=(CreateClaim(at_s=2, **CLAIM), pod, *operations),
        faults=(),
    )

    assert missing in run(plan).failure
