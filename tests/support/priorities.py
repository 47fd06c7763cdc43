"""PriorityClasses, pods and a policy for tests of preemption."""

from mcs.events.constraints import Dependency
from mcs.events.decisions import PodPlaced, Policy
from mcs.events.observations import ObjectObserved
from tests.log_builder import proxy

POLICY = Policy(max_gap_s=1000, lost_after_s=10_000)
CLASSES = {"urgent": "1000", "polite": "1000;Never", "batch": "-10", "top": "2000"}


def of_class(name):
    return {"dependencies": (Dependency(kind="PriorityClass", name=name),)} if name else {}


def classes(**values):
    each = (CLASSES | values).items()
    return [ObjectObserved(kind="PriorityClass", name=name, value=value) for name, value in each]


def placed(world, *asked):
    """Return the target and the victims of each placed pod, by UID."""
    world.proxies("c1", *asked)
    events = world.cycle()
    return {e.uid: (e.target, e.victims) for e in events if isinstance(e, PodPlaced)}


def urgent(uid="u", cpu=2000, name="urgent", **fields):
    return proxy(uid, cpu=cpu, **of_class(name), **fields)
