"""The two passes of fair sharing decide the same for mixed groups, whichever pods were parked."""

from random import Random

import pytest

from mcs.decisions.cycle import decide
from mcs.events.constraints import Constraints, Dependency, Group, TopologyRule
from mcs.events.observations import ObjectObserved
from mcs.projections.serialization import deserialize_state, serialize_state
from tests.log_builder import node
from tests.support.shared_fleet import SharedFleet

# In seed 33, a pod may not use the room in its source. In seed 39, a group is retried in part.
FAST_SEEDS = (*range(8), 33, 39)
HIGH = {"priority": 100, "dependencies": (Dependency(kind="PriorityClass", name="high"),)}


def submit_job(fleet, random, name):
    """Submit pods that differ in size, usually as a group, and mix in some unrelated pods."""
    team, count = random.choice(["a/x", "a/y", "b/x"]), random.randint(2, 4)
    priority = random.choice([{}, {}, HIGH])
    groups = (
        None,
        Group(name=name, size=1),
        Group(name=name, size=random.randint(1, count), spread=random.random() < 0.2),
        Group(name=name, size=1, inferred=True, expected=count),
    )
    group = random.choice(groups)
    kind = random.choice(["spread", "affinity", "anti-affinity"])
    rules = (TopologyRule(kind=kind, key="zone", selector=name),)
    constraints = Constraints(topology=rules if random.random() < 0.25 else ())
    for _ in range(count):
        cores = random.randint(1, 4)
        fleet.submit(team, cores=cores, group=group, constraints=constraints, **priority)
        if random.random() < 0.2:
            fleet.submit(team, cores=random.randint(1, 4))


@pytest.mark.parametrize(
    "seed",
    [
        *FAST_SEEDS,
        *(pytest.param(n, marks=pytest.mark.soak) for n in range(500) if n not in FAST_SEEDS),
    ],
)
def test_warm_caches_decide_like_a_restored_state(seed):
    random = Random(seed)
    fleet = SharedFleet(reserve_after_s=random.choice([0, 60]))
    for cluster in "a", "b", "pool":
        for number in range(random.randint(1, 3)):
            fleet.capacity(cluster, node(f"n{number}", cpu=4000, labels={"zone": cluster}))
        fleet.capacity(cluster, ObjectObserved(kind="PriorityClass", name="high", value="100"))

    for step in range(30):
        if step < 8 or random.random() < 0.4:
            submit_job(fleet, random, f"job-{step}")
        fleet.tick(random.choice([1, 1, 11]))
        fleet.finish(*random.sample(fleet.running, min(len(fleet.running), random.randrange(4))))

        expected = decide(deserialize_state(serialize_state(fleet.state)))
        assert decide(fleet.state) == expected, f"step {step}"
        victims = {id for each in fleet.settle() for id in each.victims}
        fleet.finish(*(each for each in fleet.running if each.placement in victims))
