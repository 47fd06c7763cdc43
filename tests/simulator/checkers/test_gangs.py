"""The checker compares the reasons of waiting gangs with the real pods and nodes (I2)."""

import pytest

from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.pods.pod_groups import ONE_CLUSTER, SPREAD
from tests.log_builder import node
from tests.simulator.checkers.checked_world import KEYS, FinalWorld, container

INCOMPLETE = "its group waits for members: 2 are placed together, or none"
PARTLY = "not enough capacity for the whole group"


async def group(*names, cpu="600m", where=ONE_CLUSTER, clusters=("c1",), **fields):
    """Create clusters with one CPU each, and the named members of a gang of size two."""
    world = FinalWorld(*clusters)
    for cluster in clusters:
        await world.add_node_to_cluster(cluster=cluster)
        world.join(cluster, node(cpu=1000))
    await join(world, *names, cpu=cpu, where=where, **fields)
    return world


async def join(world, *names, cpu="600m", where=ONE_CLUSTER, **fields):
    annotations = {
        KEYS.group_annotation: "g",
        KEYS.group_size_annotation: "2",
        KEYS.group_placement_annotation: where,
    }
    spec = {"containers": [container(cpu)]}
    return [await world.proxy(name, spec=spec, **annotations, **fields) for name in names]


async def show_reasons(world, *names, **reasons):
    message = "; ".join(f"{cluster}: {reason}" for cluster, reason in reasons.items())
    for name in names:
        await world.set_waiting_reason(f"no cluster takes the pod: {message}", name=name)


async def test_an_incomplete_gang_is_allowed_to_report_that_members_are_missing():
    world = await group("p")
    await world.set_waiting_reason(INCOMPLETE)

    assert world.ends() == []


async def test_i2_complete_gang_that_reports_missing_members_is_a_violation():
    world = await group("p", "q")
    for name in ("p", "q"):
        await world.set_waiting_reason(INCOMPLETE, name=name)

    assert all("which is wrong" in text for text in world.ends())
    assert len(world.ends()) == 2


async def test_i2_a_pod_without_a_gang_that_reports_missing_gang_members_is_a_violation():
    world = await group()
    await world.proxy()
    await world.set_waiting_reason(INCOMPLETE)

    assert "which is wrong: None" in world.ends()[0]


async def test_terminating_pod_does_not_count_as_a_gang_member():
    world = await group("p", "q")
    await world.clusters["c1"].delete(PODS, "q", namespace="default", grace_s=0)
    await world.set_waiting_reason(INCOMPLETE)

    assert [text for text in world.ends() if "/p " in text] == []


@pytest.mark.parametrize(("cpu", "true"), [("600m", True), ("500m", False), ("1100m", False)])
async def test_i2_reporting_that_part_of_a_gang_fits_is_a_violation_if_no_member_fits(cpu, true):
    world = await group("p", "q", cpu=cpu)
    await show_reasons(world, "p", "q", c1=PARTLY)

    assert ["that is wrong" in text for text in world.ends()] == ([] if true else [True, True])


@pytest.mark.parametrize("where", [ONE_CLUSTER, SPREAD])
async def test_i2_a_gang_that_is_allowed_to_span_clusters_must_not_wait_if_it_fits_across_them(
    where,
):
    world = await group("p", "q", where=where, clusters=("c1", "c2"))
    await show_reasons(world, "p", "q", c1=PARTLY, c2=PARTLY)

    assert len(world.ends()) == (4 if where == SPREAD else 0)


async def test_i2_waiting_reason_of_a_late_gang_member_must_name_the_cluster_of_its_gang():
    world = await group("q", cpu="500m", clusters=("c1", "c2"))
    (uid,) = await join(world, "p", cpu="500m")
    reasons = {"c1": "group runs elsewhere (c2)", "c2": "not enough cpu on any one node"}
    await show_reasons(world, "q", **reasons)
    alone = [text for text in world.ends() if "/q " in text]
    assert ["the pod fits on node n1" in text for text in alone] == [True, True]

    for number, proxy_uid in enumerate((uid, "another", "one more", "a fifth", "a sixth")):
        await world.delegate(proxy_uid, name=f"d{number}", cluster="c2")
    assert [text for text in world.ends() if "/q " in text] == []
    await show_reasons(world, "q", **reasons | {"c1": PARTLY})
    (text,) = [text for text in world.ends() if "/q " in text]
    assert "that is wrong: its group runs in c2" in text
