"""Large pods eventually start, even if backfill keeps moving their reservation between nodes."""

import pytest

from tests.decisions.gpu_world import GpuWorld


@pytest.mark.parametrize("fair_sharing", [False, True])
@pytest.mark.parametrize(
    ("members", "endless_gpus", "nodes"),
    [
        pytest.param(2, [1], 3, id="a gang keeps the node of an endless pod"),
        pytest.param(3, [1, 1], 5, id="a gang keeps the nodes of two endless pods"),
        pytest.param(1, [1, 1], 3, id="a pod returns to an endless pod"),
        pytest.param(1, [1, 1, 1], 4, id="a pod has three endless pods to return to"),
        pytest.param(2, [2, 1, 1], 6, id="a gang alternates between endless pods"),
    ],
)
def test_large_pods_start_beside_endless_pods(members, endless_gpus, nodes, fair_sharing):
    world = GpuWorld(nodes, fair_sharing=fair_sharing)
    for number, gpus in enumerate(endless_gpus, 1):
        world.start(f"endless-{number}", gpus, f"c1/n{number}", cpu=100)
    world.wait(3 * 3600)
    short = [f"short-{number}" for number in range(200)]
    count = 2 * nodes - len(endless_gpus)
    world.create(" ".join(short[:count]), gpus=4, deadline_s=1200)
    world.settle()
    world.create(" ".join("abc"[:members]), gpus=8, gang=members > 1)
    # Pods end on each node in turn, so that no node becomes empty by chance.
    short[:count] = sorted(short[:count], key=world.locate)
    short[:count] = short[:count:2] + short[1:count:2]
    for old, new in zip(short, short[count:], strict=False):
        world.create(new, gpus=4, deadline_s=1200)
        world.wait(0)
        world.finish(old)
        if world.locate("a"):
            break

    assert world.locate("a")
