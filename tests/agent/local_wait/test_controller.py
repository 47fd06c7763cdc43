"""Pods wait in their source without a gate, and are held before another cluster may start them.

The tests use in-memory clusters. c1 is a source and a target without nodes, and c2 is a
target with 4 CPUs.
"""

import asyncio

import pytest

from mcs.agent.holds.verifier import ENFORCEMENT_TIMEOUT_S
from mcs.errors import Conflict, Unreachable
from mcs.events.decisions import Policy
from mcs.kubernetes.kinds import NODES, PODS
from mcs.kubernetes.pod_state import find_hold, find_local_placement
from mcs.lifecycle.local_wait import AUTOSCALER_REACTION_S, NO_DECISION_S, UNGATE_AFTER_S
from mcs.ports import Patch
from mcs.testing.api_server import pod_rules
from tests.support.local_wait_federation import GANG, Federation
from tests.support.members import KEYS
from tests.support.pod_states import is_gated, is_ungated
from tools.polling import eventually


async def test_a_deferred_pod_loses_its_gate_and_its_finalizer_after_a_short_wait():
    async with Federation().running() as world:
        await world.create()
        await asyncio.sleep(UNGATE_AFTER_S - 1)
        assert is_gated(await world.proxy())

        pod = await world.wait_until_ungated()

        assert not pod.metadata.finalizers


async def test_a_pod_keeps_its_gate_until_it_may_cause_a_scale_up():
    async with Federation(Policy(grow_after_s=60)).running() as world:
        await world.create()
        await asyncio.sleep(60)
        assert is_gated(await world.proxy())

        await world.wait_until_ungated()


@pytest.mark.parametrize(
    "fields",
    [{"annotations": GANG}, {"nodeSelector": {"cluster.clusterset.k8s.io": "c2"}}],
    ids=["gang", "cluster rule"],
)
@pytest.mark.parametrize("scheduler_runs", [True, False])
async def test_a_pod_that_must_not_start_on_its_own_keeps_its_gate(fields, scheduler_runs):
    async with Federation().running() as world:
        if not scheduler_runs:
            await world.kill_scheduler()
        await world.create(**fields)

        await asyncio.sleep(3 * NO_DECISION_S)

        assert is_gated(await world.proxy())


async def test_a_pod_is_held_while_its_source_is_cordoned():
    async with Federation().running() as world:
        await world.create()
        await world.wait_until_ungated()

        await world.source.patch(NODES, "mcs-c1", {"spec": {"unschedulable": True}})
        await world.wait_for(lambda pod: find_hold(pod, KEYS))
        await world.source.patch(NODES, "mcs-c1", {"spec": {"unschedulable": False}})

        await world.wait_until_ungated()


async def test_a_pod_that_its_source_binds_becomes_a_local_pod():
    async with Federation().running() as world:
        await world.create()
        await world.wait_until_ungated()

        await world.bind_locally()

        await world.wait_for(lambda pod: find_local_placement(pod, KEYS))


async def test_no_delegate_is_created_for_a_pod_that_is_bound_just_after_it_was_held(monkeypatch):
    """The API server admits a Binding a moment before it stores the Binding."""
    async with Federation().running() as world:
        await world.create()
        await world.wait_until_ungated()
        await world.grow_target()
        await world.wait_for(lambda pod: find_hold(pod, KEYS))
        await asyncio.sleep(1)
        with monkeypatch.context() as patch:
            patch.setattr(pod_rules, "check_hold", lambda *_: None)
            await world.bind_locally()
        created = []
        world.target.before = lambda request: asyncio.sleep(0, created.append(request))

        pod = await world.wait_for(lambda pod: find_local_placement(pod, KEYS))

        assert not [each for each in created if (each.verb, each.kind) == ("create", PODS)]
        assert not (pod.metadata.finalizers or find_hold(pod, KEYS))


async def test_a_late_request_to_remove_the_gate_cannot_release_a_pod_that_has_a_delegate():
    world, late = Federation(), []
    send_patch = world.source.patch

    async def delay_ungating(kind, name, patch, **options):
        if "schedulingGates" in patch.get("spec", {}):
            late.append(patch)
            raise Unreachable("the request timed out")
        return await send_patch(kind, name, patch, **options)

    world.source.patch = delay_ungating
    async with world.running():
        await world.kill("kubelet")
        await world.create()
        await eventually(lambda: late)
        await world.grow_target()
        await eventually(world.delegate)

        for patch in late:
            with pytest.raises(Conflict):
                await send_patch(PODS, "a", patch, namespace="default", type=Patch.STRATEGIC)


async def test_without_the_hold_policy_a_pod_is_bound_before_its_delegate_is_created(monkeypatch):
    monkeypatch.setattr(pod_rules, "check_hold", lambda *_: None)
    async with Federation().running() as world:
        await world.create()
        await world.wait_until_ungated()
        await world.grow_target()
        await asyncio.sleep(ENFORCEMENT_TIMEOUT_S - 1)
        assert await world.delegate() is None

        await eventually(world.delegate)

        assert (await world.proxy()).spec.node_name == "mcs-c2"
        await world.shows("Running")


@pytest.mark.parametrize("falls_back", [True, False])
async def test_a_gated_pod_falls_back_without_a_scheduler_unless_that_is_turned_off(falls_back):
    async with Federation(falls_back=falls_back).running() as world:
        await world.kill_scheduler()
        await world.create(cpu="1")

        await asyncio.sleep(2 * NO_DECISION_S)

        assert is_gated(await world.proxy()) is not falls_back


async def test_a_gated_pod_can_be_deleted_without_a_scheduler():
    async with Federation().running() as world:
        await world.kill_scheduler()
        await world.create(annotations=GANG)

        await world.source.delete(PODS, "a", namespace="default")

        await world.both_gone()


async def test_the_gate_of_mcs_stays_while_kueue_holds_the_pod():
    async with Federation().running() as world:
        await world.create(schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])

        await asyncio.sleep(3 * UNGATE_AFTER_S)

        assert is_gated(await world.proxy())


async def test_a_pod_that_the_webhook_missed_is_adopted_and_placed():
    async with Federation().running() as world:
        world.source.mutators = []

        await world.create(cpu="1")

        assert (await world.shows("Running")).spec.node_name == "mcs-c2"


async def test_a_pinned_pod_fails_with_the_reason_of_the_kubelet():
    async with Federation().running() as world:
        await world.reject_all_delegates()

        await world.create(cpu="1", annotations={KEYS.clustername_annotation: "c2"})

        assert (await world.shows("Failed")).status.reason == "SysctlForbidden"
        await world.source.delete(PODS, "a", namespace="default")
        await world.both_gone()


async def test_a_rejected_pod_fails_only_after_the_autoscaler_of_its_source_had_its_chance():
    async with Federation().running() as world:
        await world.reject_all_delegates()
        await world.create(cpu="1")
        await world.wait_until_ungated()
        await asyncio.sleep(AUTOSCALER_REACTION_S - 2)
        assert (await world.proxy()).status.phase == "Pending"

        assert (await world.shows("Failed")).status.reason == "SysctlForbidden"


async def test_a_gang_member_that_the_webhook_missed_stays_an_ordinary_pod():
    async with Federation().running() as world:
        world.source.mutators = []
        await world.create(annotations=GANG)

        await asyncio.sleep(NO_DECISION_S)

        assert not is_ungated(await world.proxy(), KEYS)
