"""Delegates and local pods get the node affinity that their placement asks for.

The tests use in-memory clusters, and rewrite the scheduler's placements to prefer the node n1 and
to avoid n2. Only the cluster in which a test expects the pod has nodes that are large enough.
"""

import asyncio

import msgspec
import pytest

from mcs.decisions.cycle import decide
from mcs.errors import Forbidden, Invalid
from mcs.events import codec
from mcs.events.decisions import PodPlaced, Policy
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.kinds import NODES, PODS
from mcs.kubernetes.nodes.node_pools import KARPENTER_POOL_LABEL, parse_node_pool_option
from mcs.kubernetes.pod_state import find_local_placement
from mcs.kubernetes.pods.steering_mark import PREFERRED
from mcs.kubernetes.pool_affinity import list_required_terms
from mcs.ports import Patch, Stream
from mcs.testing.nodes import add_node
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS
from tools.polling import eventually

ON_N1 = [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]
NOT_ON_N2 = [{"key": "metadata.name", "operator": "NotIn", "values": ["n2"]}]


@pytest.fixture(autouse=True)
def _steer_placements(monkeypatch):
    def steer(event):
        if not isinstance(event, PodPlaced):
            return event
        node = "n1" if event.node == "n2" else event.node
        return msgspec.structs.replace(event, node=node, prefers_node=True, avoids=("n2",))

    def decide_with_steering(state):
        events, is_complete = decide(state)
        return tuple(map(steer, events)), is_complete

    monkeypatch.setattr("mcs.scheduler.scheduler.decide", decide_with_steering)


async def add_nodes(world, cluster, *names, cpu="8"):
    for name in names:
        room = {"cpu": cpu, "memory": "8Gi", "pods": "110"}
        await add_node(cluster, name, room, clock=world.clock)
    await asyncio.sleep(3)


def get_spec(cluster):
    (pod,) = cluster.objects(PODS)
    return pod["spec"]


def list_preferred_fields(spec):
    terms = spec.get("affinity", {}).get("nodeAffinity", {}).get(PREFERRED, ())
    return [term["preference"].get("matchFields") for term in terms]


def list_proxy_reports(world):
    return [
        event
        for message in world.broker.streams[Stream.OBSERVATIONS].messages
        for event in codec.decode_observation(message.subject, message.data)[0].events
        if isinstance(event, ProxyObserved)
    ]


def refuse_affinity(error):
    def validate(request):
        if "affinity" in (request.body or {}).get("spec", {}):
            raise error("node affinity is not allowed")

    return validate


async def wait_until_local(world):
    return await world.wait_for(lambda pod: find_local_placement(pod, KEYS))


async def test_a_delegate_runs_on_the_chosen_node_and_still_follows_changes_of_its_proxy():
    async with Federation().running() as world:
        await add_nodes(world, world.target, "n2")
        await world.create(cpu="1")
        await world.shows("Running")

        patch = {"spec": {"activeDeadlineSeconds": 900}}
        await world.source.patch(PODS, "a", patch, namespace="default")

        await eventually(lambda: get_spec(world.target).get("activeDeadlineSeconds") == 900)
        spec = get_spec(world.target)
        assert spec["nodeName"] == "n1"
        assert list_preferred_fields(spec) == [ON_N1]
        assert list_required_terms(spec) == [{"matchFields": NOT_ON_N2}]
        assert "affinity" not in get_spec(world.source)


async def test_an_agent_that_restarts_before_it_creates_the_delegate_adds_the_affinity():
    async with Federation().running() as world:
        await add_nodes(world, world.target, "n2")
        await world.kill("c2")
        await world.create(cpu="1")
        await eventually(lambda: "pod.placed" in world.log())

        world.start("c2")

        await world.shows("Running")
        assert list_required_terms(get_spec(world.target)) == [{"matchFields": NOT_ON_N2}]


async def test_the_gated_delegates_of_a_gang_get_the_affinity():
    annotations = {KEYS.elect_annotation: "", KEYS.group_annotation: "g"}
    annotations[KEYS.group_size_annotation] = "2"
    async with Federation().running() as world:
        await add_nodes(world, world.target, "n2")
        for name in "ab":
            metadata = {"name": name, "annotations": annotations}
            manifest = {"metadata": metadata, "spec": {"containers": [{"name": "m", "image": "i"}]}}
            await world.source.create(PODS, manifest, namespace="default")

        await world.shows("Running")

        specs = [pod["spec"] for pod in world.target.objects(PODS)]
        assert [list_preferred_fields(spec) for spec in specs] == [[ON_N1], [ON_N1]]


@pytest.mark.parametrize("is_karpenter", [False, True])
async def test_a_delegate_that_waits_for_karpenter_has_no_required_affinity(is_karpenter):
    label = f",{KARPENTER_POOL_LABEL}=big" if is_karpenter else ""
    world = Federation()
    world.settings = {"pools": (parse_node_pool_option(f"big=16cpu,max=2{label}"),)}
    async with world.running():
        await add_nodes(world, world.target, "n2")
        await world.create(cpu="12", annotations={KEYS.clustername_annotation: "c2"})

        await eventually(world.delegate)

        spec = get_spec(world.target)
        assert list_preferred_fields(spec) == ([NOT_ON_N2] if is_karpenter else [])
        assert bool(list_required_terms(spec)) != is_karpenter


@pytest.mark.parametrize("error", [Forbidden, Invalid])
async def test_a_delegate_starts_although_the_target_refuses_the_affinity(error):
    async with Federation().running() as world:
        world.target.validators.append(refuse_affinity(error))
        await world.create(cpu="1")

        await world.shows("Running")

        assert world.log().count("pod.placed") == 1


async def test_a_local_pod_gets_only_preferred_terms():
    async with Federation().running() as world:
        await add_nodes(world, world.source, "n1", "n2")
        await world.create(cpu="6")

        await wait_until_local(world)

        spec = get_spec(world.source)
        assert list_preferred_fields(spec) == [ON_N1, NOT_ON_N2]
        assert not list_required_terms(spec)


@pytest.mark.parametrize("error", [Forbidden, Invalid])
async def test_a_local_pod_loses_its_gate_although_its_cluster_refuses_the_affinity(error):
    async with Federation().running() as world:
        await add_nodes(world, world.source, "n1")
        world.source.validators.append(refuse_affinity(error))
        await world.create(cpu="6")

        pod = await wait_until_local(world)

        assert not pod.spec.scheduling_gates
        assert world.log().count("pod.placed") == 1


async def test_the_preferences_of_a_bare_local_pod_stay_as_its_user_applied_them():
    term = {"matchExpressions": [{"key": "disk", "operator": "Exists"}]}
    affinity = {"nodeAffinity": {PREFERRED: [{"weight": 1, "preference": term}]}}
    async with Federation().running() as world:
        await add_nodes(world, world.source, "n1", "n2")
        await world.create(cpu="6", affinity=affinity)

        await wait_until_local(world)

        assert get_spec(world.source)["affinity"] == affinity


async def test_a_local_pod_that_moves_leaves_the_terms_of_its_source_behind():
    async with Federation(Policy(stuck_after_s=5)).running() as world:
        await add_nodes(world, world.source, "n1", "n2")
        await world.create(cpu="6")
        await wait_until_local(world)
        assert list_preferred_fields(get_spec(world.source)) == [ON_N1, NOT_ON_N2]

        # The source has no kube-scheduler, so the pod is stuck there.
        await world.source.delete(NODES, "n1")
        await world.source.delete(NODES, "n2")
        await world.grow_target()

        await world.wait_for(lambda pod: pod.status.phase == "Running")
        assert list_preferred_fields(get_spec(world.target)) == [ON_N1]
        reports = list_proxy_reports(world)
        assert len({report.digest for report in reports if report.digest}) == 1
        assert not any(report.constraints.preferred for report in reports)


@pytest.mark.parametrize("is_local", [False, True])
async def test_the_scheduler_learns_the_deadline_of_a_running_pod_when_it_is_lowered(is_local):
    async with Federation().running() as world:
        if is_local:
            await add_nodes(world, world.source, "n1")
        await world.create(cpu="6" if is_local else "1", activeDeadlineSeconds=900)
        if is_local:
            await wait_until_local(world)
            await world.bind_locally()
        await world.wait_for(lambda pod: pod.spec.node_name)
        assert list_proxy_reports(world)[-1].deadline_s == 930

        patch = {"spec": {"activeDeadlineSeconds": 600}}
        await world.source.patch(PODS, "a", patch, namespace="default", type=Patch.STRATEGIC)

        await eventually(lambda: list_proxy_reports(world)[-1].deadline_s == 630)
