"""Tests that `mcs why` hides other tenants from a namespace's users, and summarizes workloads."""

import io

import msgspec
import pytest
from rich.console import Console

from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from mcs.projections.backoff import NodePoolBackoffKey
from mcs.query.errors import NotInLog
from mcs.query.pods.references import PodOrWorkload
from mcs.query.why.answer import WhyAnswer
from mcs.query.why.answer_text import format_answer
from mcs.query.why.answers import answer_in_namespace
from mcs.query.why.pod_answer import answer_for_pod
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order
from tests.log_builder import namespace
from tests.planning.histories import RunningPodsWorld
from tests.query.why.worlds import GPU, GpuWorld, gpu_node

MARKER = "secret"
OTHER_TENANTS = pytest.mark.parametrize(
    "other",
    [{"namespace": f"{MARKER}-team"}, {"source": f"{MARKER}-source"}],
    ids=["other namespace", "same namespace of another source"],
)


def build_shared_world(nodes):
    world = GpuWorld(c1=nodes, reserve_after_s=20)
    world.join(f"{MARKER}-source", roles=("source",))
    world.capacity("c1", namespace(f"{MARKER}-team"))
    return world


def render(answer, **options):
    console = Console(file=io.StringIO(), width=300, color_system=None)
    console.print(format_answer(answer, **options))
    return console.file.getvalue()


def ask_privately(world, name):
    """Return the answer about a pod for a user who may see only the pod's namespace.

    The names of other tenants contain `MARKER`. Check that the unrestricted answer contains the
    marker, and that the restricted answer does not.
    """
    uid = f"{name}-c0-default"
    unrestricted = answer_for_pod(
        world.state, uid, explain_verdicts_in_queue_order(world.state, uid)
    )
    assert MARKER in repr(unrestricted)
    for reference in (name, f"job/{name}"):
        answer = world.answer(reference)
        encoded = msgspec.json.encode(answer)
        assert MARKER not in encoded.decode() + render(answer, wide=True)
        assert msgspec.json.decode(encoded, type=WhyAnswer) == answer
    return world.answer(name).pod


@OTHER_TENANTS
@pytest.mark.parametrize("group", [None, Group(name=f"{MARKER}-gang", size=1)])
def test_another_tenants_pod_that_holds_a_reservation_is_not_named(other, group):
    world = build_shared_world([4])
    world.create(f"{MARKER}-busy", gpus=3, user=MARKER, **other)
    world.create(f"{MARKER}-large", gpus=4, user=MARKER, group=group, **other)
    world.tick(30)
    world.cycle()
    world.create("mine", gpus=1, workload="Job/mine")

    answer = ask_privately(world, "mine")

    assert "reserved for a pod of another namespace" in answer.details[0]
    assert answer.clusters[0].text.endswith("reserved for a pod of another namespace")


@OTHER_TENANTS
def test_only_the_users_own_pods_on_a_reserved_node_are_named_or_counted(other):
    world = build_shared_world([8])
    world.create(*(f"{MARKER}-{number}" for number in range(5)), gpus=1, **other)
    world.create("own", gpus=1)
    world.create("mine", gpus=8, workload="Job/mine")
    world.tick(30)
    world.cycle()

    answer = ask_privately(world, "mine")

    assert answer.details[1].endswith("in use by pods of other namespaces, default/own.")


def test_a_node_pools_scale_up_error_is_hidden_because_it_names_another_tenants_pod():
    world = build_shared_world([0])
    world.capacity("c1", NodePoolObserved(name="a100", nodes=0, limit=2, allocatable={GPU: 8}))
    world.state.back_off(NodePoolBackoffKey("c1", "a100"), f"no node for {MARKER}-team/pod")
    world.create("mine", gpus=8, workload="Job/mine")

    assert "backing off (pool a100" in ask_privately(world, "mine").summary


@OTHER_TENANTS
@pytest.mark.parametrize("name", ["train-0", "train", "job/train", "job/trains", "train-1"])
def test_a_not_found_error_does_not_reveal_the_pods_of_other_tenants(other, name):
    world = build_shared_world([8])
    world.create("train-9", gpus=1, workload="Job/own")
    with pytest.raises(NotInLog) as before:
        world.answer(name)
    world.create("train-0", gpus=1, workload="Job/train", **other)

    with pytest.raises(NotInLog) as after:
        world.answer(name)

    assert str(after.value) == str(before.value)


@OTHER_TENANTS
def test_a_workload_excludes_another_tenants_workload_with_the_same_name(other):
    world = build_shared_world([8])
    world.create("train-0", gpus=1, workload="Job/train")
    before = world.answer("job/train").workload
    world.create("train-0", "train-1", gpus=1, workload="Job/train", **other)

    assert world.answer("job/train").workload == before


@pytest.mark.parametrize(("source", "name"), [("", "default"), ("c0", "")])
def test_an_empty_source_or_namespace_does_not_match_everything(source, name):
    world = GpuWorld(c1=[8])
    world.create("p", gpus=1)

    with pytest.raises(NotInLog):
        answer_in_namespace(world.state, source, PodOrWorkload(namespace=name, name="p"))


def test_only_users_of_its_own_namespace_are_told_that_a_workload_has_finished():
    world = RunningPodsWorld()
    world.join("c0", gpu_node("n1", 0))
    world.submit("c0", ("1", 10, 100))
    world.wait(60)
    reference = PodOrWorkload(namespace="default", name="pod", kind="job")

    with pytest.raises(NotInLog, match=r"have finished .* --at 2023-11-14T22:13:30Z"):
        answer_in_namespace(world.state, "c0", reference)
    for source, since_ns in (("c1", 0), ("c0", world.now_ns)):
        with pytest.raises(NotInLog, match="may be suspended"):
            answer_in_namespace(world.state, source, reference, created_since_ns=since_ns)


def test_pods_of_an_earlier_namespace_with_the_same_name_are_ignored():
    world = GpuWorld(c1=[8])
    world.create("old-1", gpus=1)
    world.tick(5)

    with pytest.raises(NotInLog) as error:
        world.answer("old-2", created_since_ns=world.now_ns)
    assert "old-1" not in str(error.value)


def test_the_answer_for_a_large_workload_shows_one_example_pod_for_each_reason_to_wait():
    world, job = GpuWorld(c1=[8], c2=[4]), {"workload": "Job/train"}
    world.create(*(f"a-{number:04}" for number in range(2000)), gpus=1, **job)
    world.create("huge-0", "huge-1", gpus=16, **job)
    world.create("gated", gpus=1, gates=("a/b",), **job)
    world.create("unrelated", gpus=1, workload="Deployment/train")
    digest = world.state.digest()

    answer = world.answer("jobs.batch/train", with_forecast=False)

    workload, lines = answer.workload, render(answer).splitlines()
    assert workload.clusters == {"c1": {"Running": 8}, "c2": {"Running": 4}}
    assert [(each.pods, each.example.name) for each in workload.groups] == [
        (1988, "a-0012"),
        (2, "huge-0"),
        (1, "gated"),
    ]
    assert lines[0] == (
        "Job/train in namespace default has 2003 pods: 1990 Pending, 1 SchedulingGated, 12 Running."
    )
    assert len(lines) <= 40
    assert world.state.digest() == digest


def test_a_rare_pending_reason_is_shown_even_if_other_pods_have_many_different_requests():
    world, job = GpuWorld(c1=[20]), {"workload": "Job/train"}
    world.create("busy", gpus=20)
    for gpus in range(1, 11):
        world.create(f"a-{gpus}", f"b-{gpus}", gpus=gpus, **job)
    world.create("huge", gpus=21, **job)

    workload = world.answer("job/train", with_forecast=False).workload

    assert "huge" in [each.example.name for each in workload.groups]
    assert sum(each.pods for each in workload.groups) + workload.unexplained == 21
    assert workload.unexplained == 12
