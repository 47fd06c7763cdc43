"""`mcs install` sets and changes the policy, labels and node pools on clusters with real kubelets.

The tests build on each other. After each command, they read the event log without polling, because
`mcs install` must not exit before its changes are in effect.
"""

import asyncio

import pytest

from tests.install.recorded_settings import read_recorded_settings, run_pod, succeed
from tools.cluster.fresh_clusters import FreshClusters

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd"),
    pytest.mark.in_order,
]

GENERATIONS = "{range .items[*]}{.metadata.name} {.metadata.generation} {end}"


@pytest.fixture(scope="module")
def clusters():
    fresh = FreshClusters("c1", "c2")
    asyncio.run(fresh.__aenter__())
    yield fresh
    asyncio.run(fresh.__aexit__(None, None, None))


async def read_generations(clusters):
    arguments = ("get", "deployments", "--namespace=mcs-system", f"-ojsonpath={GENERATIONS}")
    return [await plane.kubectl(*arguments) for plane in clusters.planes.values()]


async def test_the_first_installation_sets_the_policy_labels_and_pools(clusters):
    await succeed(
        clusters,
        "mcs install c1=kind-c1 c2=kind-c2 --open-namespace ml --image mcs:custom "
        "--score cheapest --reserve-after 1h --label tier=gold --label c2:country=de "
        "--weight c1=3 --weight c2=2 "
        "--pool 'kind-c2:a100=8xnvidia.com/gpu, 96cpu, max=8, nvidia.com/gpu:NoSchedule'",
    )

    policy, labels, pools = await read_recorded_settings(clusters)
    assert (policy.score, policy.reserve_after_s) == ("cheapest", 3600)
    assert (policy.fair_sharing, policy.weights) == (True, {"c1": 3, "c2": 2})
    assert labels == {"c1": {"tier": "gold"}, "c2": {"tier": "gold", "country": "de"}}
    assert pools == {("c2", "a100"): 8}
    assert await run_pod(clusters, "first", "kind-c1", {"country": "de"}) == "mcs-c2"


async def test_a_dry_run_and_refused_commands_change_nothing(clusters):
    before = await read_generations(clusters)

    plan = await succeed(clusters, "mcs install kind-c2 --label country=fr --dry-run")
    unknown = await clusters.run("mcs install kind-c1 --score binpack --label c3:country=fr")
    elsewhere = await clusters.run("mcs install kind-c2 --score binpack --label country=fr")

    assert plan.endswith("# c2: label country: de -> fr\n")
    assert "# c2: label tier: gold (unchanged)\n" in plan
    assert unknown[0] == elsewhere[0] == 2
    assert "the command names only c1" in unknown[1]
    assert "also name kind-c1" in elsewhere[1]
    assert await read_generations(clusters) == before


async def test_a_second_install_changes_the_given_settings_and_keeps_all_others(clusters):
    c1, c2 = clusters.planes.values()
    set_env = ("--namespace=mcs-system", "set", "env")
    await c1.kubectl(*set_env, "deployment/mcs-scheduler", "MCS_LOST_AFTER=2m")
    await c2.kubectl(*set_env, "deployment/mcs-agent", "MCS_POOL=a100=any t4=4cpu,max=2")
    await c1.kubectl(*set_env, "deployment/mcs-agent", "MCS_LABEL=tier=gold price=3")

    output = await succeed(
        clusters,
        "mcs install kind-c1 kind-c2 --score binpack --label c1:country=de --label c2:country- "
        "--no-fair-sharing --weight c2- --weight c3/ml=2 "
        "--label tier- --pool a100- --pool t4- --pool c1:cpu=16cpu,max=3",
    )

    policy, labels, pools = await read_recorded_settings(clusters)
    assert (policy.score, policy.reserve_after_s, policy.lost_after_s) == ("binpack", 3600, 120)
    assert (policy.fair_sharing, policy.weights) == (False, {"c1": 3, "c3/ml": 2})
    assert "--weight names c3, but" in output
    assert "The weights have no effect" in output
    assert labels == {"c1": {"country": "de", "price": "3"}, "c2": {}}
    assert pools == {("c1", "cpu"): 3}
    assert "✓ c1: scheduler.policy.score: cheapest -> binpack\n" in output
    assert "✓ c2: label country: de -> <none>\n" in output
    assert "image" not in output
    assert await run_pod(clusters, "second", "kind-c2", {"country": "de"}) == "mcs-c1"


async def test_an_install_without_options_restarts_nothing_even_if_a_cluster_is_cordoned(clusters):
    await succeed(clusters, "mcs cluster cordon c2")
    before = await read_generations(clusters)

    output = await succeed(clusters, "mcs install kind-c2 kind-c1")

    assert "c2 is cordoned" in output
    assert "->" not in output
    assert await read_generations(clusters) == before
