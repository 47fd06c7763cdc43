"""`mcs cluster off` releases the pods that cannot run twice, and `on` places them again."""

import asyncio
import contextlib
import json
import shlex
from unittest.mock import Mock

import pytest

from mcs.admission.registration import WEBHOOK, WebhookUrl, build_webhook_configuration
from mcs.errors import BadSettings, Busy, Forbidden, Unreachable
from mcs.install.switch import switch_cluster
from mcs.install.switch_release import WaitingPodReleaser
from mcs.kubernetes.kinds import NAMESPACES, NODES, PODS, WEBHOOKS
from mcs.kubernetes.pod_state import PodState, get_pod_state
from mcs.ports import Patch
from mcs.settings import LeaseSettings
from tests.support.agent_federation import DELEGATE
from tests.support.local_wait_federation import GANG, Federation
from tests.support.members import KEYS
from tools.polling import eventually

LEASE = LeaseSettings(namespace="kube-system")


@contextlib.asynccontextmanager
async def running():
    async with Federation(lease=LEASE).running() as world:
        for api in (world.source, world.target):
            hooks = build_webhook_configuration(WebhookUrl("https://a"), b"", KEYS, home=api.name)
            await api.create(WEBHOOKS, hooks)
        await asyncio.sleep(12)
        yield world


async def crash(world, *names):
    """Kill processes without releasing their Leases."""
    for name in names:
        task = world.tasks.pop(name)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def switch(world, names, *, off=True):
    """Do what the command does, and return its warnings."""
    progress = Mock()
    clusters = [
        await switch_cluster(api, api.name, LEASE.namespace, world.clock, off=off)
        for api in (world.source, world.target)
        if api.name in names
    ]
    for each in clusters if off else ():
        await WaitingPodReleaser(each, each.api, clusters, world.clock, progress).run()
    return "\n".join(call.args[0] for call in progress.warn.call_args_list)


async def read_state(world):
    return get_pod_state(await world.proxy(), KEYS)


async def fail_creation_of_delegate(world, error):
    """Create a pod, and wait until the target has its manifest and fails to create its delegate."""
    attempted = asyncio.Event()

    async def fail(request):
        if request.kind is PODS and request.verb == "create":
            attempted.set()
            raise error

    world.target.before = fail
    await world.create(cpu="1")
    await attempted.wait()


async def test_a_pod_waits_in_its_source_across_a_restart_until_mcs_is_switched_on():
    async with running() as world:
        before = await world.source.read(WEBHOOKS, WEBHOOK)
        await world.create()

        assert await switch(world, "c1") == ""
        assert await read_state(world) is PodState.WAITING
        await world.grow_target()
        await world.kill("c1")
        world.start("c1")
        await asyncio.sleep(60)
        assert "pod.placed" not in world.log()
        assert "`mcs cluster on`" in str((await world.proxy()).status.conditions)

        await switch(world, "c1", off=False)
        await world.shows("Running")
        assert (await world.source.read(WEBHOOKS, WEBHOOK))["webhooks"] == before["webhooks"]


async def test_a_target_gets_no_pods_while_it_is_switched_off():
    async with running() as world:
        await switch(world, "c2")
        await world.create(cpu="1")
        await asyncio.sleep(30)
        assert "pod.placed" not in world.log()

        await switch(world, "c2", off=False)
        await world.shows("Running")


async def test_a_remote_pod_keeps_running_and_can_be_deleted():
    async with running() as world:
        await world.create(cpu="1")
        running_pod = await world.shows("Running")

        await switch(world, "c1 c2")
        await asyncio.sleep(100)

        assert (await world.proxy()).status == running_pod.status
        await world.source.delete(PODS, "a", namespace="default")
        await world.both_gone()


@pytest.mark.parametrize("annotations", [GANG, {KEYS.clustername_annotation: "c2"}])
async def test_a_pod_that_only_mcs_can_place_is_reported(annotations):
    async with running() as world:
        await switch(world, "c1 c2")
        await world.create(annotations=annotations)

        assert "without the elect annotation: default/a" in await switch(world, "c1 c2")


@pytest.mark.parametrize("dead", [("c1",), ("c1", "c2", "scheduler")])
async def test_without_an_agent_a_gate_is_removed_only_if_all_targets_are_checked(dead):
    async with running() as world:
        await world.create()
        await crash(world, *dead)

        assert "may be running in c2" in await switch(world, "c1")
        assert await read_state(world) is PodState.GATED

        await switch(world, "c1 c2")
        assert await read_state(world) is PodState.WAITING


async def test_a_gate_is_removed_if_the_agents_have_restarted_without_the_log(monkeypatch):
    async with running() as world:
        await world.create()
        await crash(world, "c1", "c2")
        monkeypatch.setattr("mcs.agent.agent.join_federation", lambda *_: asyncio.Event().wait())
        world.start("c1")
        world.start("c2")

        await switch(world, "c1 c2")

        assert await read_state(world) is PodState.WAITING


async def test_a_hold_without_a_placement_is_removed_without_checking_the_targets(monkeypatch):
    monkeypatch.setattr("mcs.agent.holds.hold_lists.FEW_PODS", 0)
    async with running() as world:
        await world.create(schedulingGates=[{"name": "example.com/other"}])
        await world.wait_for(lambda pod: get_pod_state(pod, KEYS) is PodState.HELD)
        await asyncio.sleep(5)
        await crash(world, "c1")
        assert (await world.source.list(NAMESPACES, labels=KEYS.hold_list)).items

        await switch(world, "c1")

        assert not (await world.source.list(NAMESPACES, labels=KEYS.hold_list)).items
        assert await read_state(world) is PodState.WAITING


@pytest.mark.parametrize("has_virtual_node", [True, False])
async def test_a_pod_with_a_delegate_keeps_its_gate(has_virtual_node):
    async with running() as world:
        await crash(world, "kubelet")
        await world.create(cpu="1")
        await eventually(world.delegate)
        await crash(world, "c1", "scheduler")
        if not has_virtual_node:
            await world.source.delete(NODES, "mcs-c2", grace_s=0)

        assert "they run in c2" in await switch(world, "c1 c2")
        assert await read_state(world) is PodState.GATED


@pytest.mark.parametrize("policy", ["Never", "OnFailure"])
async def test_a_pod_that_may_have_completed_elsewhere_needs_the_printed_command(policy):
    async with running() as world:
        await crash(world, "kubelet")
        await world.create(cpu="1", restartPolicy=policy)
        await eventually(world.delegate)
        await crash(world, "c1", "scheduler")
        world.start("kubelet")
        await asyncio.sleep(10)
        await world.target.delete(PODS, DELEGATE, namespace="default", grace_s=0)

        *command, patch = shlex.split((await switch(world, "c1 c2")).splitlines()[-1])

        assert await read_state(world) is PodState.GATED
        assert " ".join(command).endswith("-n default patch pod a -p")
        await world.source.patch(
            PODS, "a", json.loads(patch), namespace="default", type=Patch.STRATEGIC
        )
        assert await read_state(world) is PodState.WAITING


async def test_a_target_without_a_virtual_node_gets_no_pod_that_the_command_would_miss():
    async def refuse(request):
        if request.kind is NODES and request.verb == "create":
            raise Forbidden("no", code=403)

    world = Federation()
    world.source.before = refuse
    async with world.running():
        await world.create(cpu="1")
        await asyncio.sleep(10)
        assert "pod.placed" in world.log()
        assert await world.delegate() is None

        world.source.before = None
        await world.wait_for(lambda pod: pod.status.phase == "Running")


@pytest.mark.parametrize("error", [Busy("slow down", code=429), Unreachable("no response")])
async def test_a_target_that_has_the_manifest_of_a_released_pod_never_creates_it(error):
    async with running() as world:
        await fail_creation_of_delegate(world, error)
        await crash(world, "c1", "scheduler")

        await switch(world, "c1 c2")
        assert await read_state(world) is PodState.WAITING
        world.target.before = None
        await switch(world, "c1 c2", off=False)
        await asyncio.sleep(100)

        assert await world.delegate() is None


async def test_a_released_pod_is_not_bound_to_its_lost_target():
    async with running() as world:
        await fail_creation_of_delegate(world, Busy("slow down", code=429))
        await crash(world, "c1", "c2")
        await switch(world, "c1 c2")

        world.start("c1")
        await asyncio.sleep(70)

        assert await read_state(world) is PodState.WAITING


async def test_a_pod_keeps_its_gate_if_the_agent_of_a_target_ignores_the_switch(monkeypatch):
    monkeypatch.setattr("mcs.agent.off_switch.OffSwitch.on_namespace", lambda *_: None)
    async with running() as world:
        await fail_creation_of_delegate(world, Busy("slow down", code=429))
        await crash(world, "c1", "scheduler")

        assert "the agent of c2 may still start them" in await switch(world, "c1 c2")
        assert await read_state(world) is PodState.GATED


async def test_a_namespace_without_an_agent_is_refused():
    async with running() as world:
        with pytest.raises(BadSettings, match="namespace default has no mcs agent"):
            await switch_cluster(world.source, "c1", "default", world.clock, off=True)
