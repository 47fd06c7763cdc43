"""Generates plans in which a target stops responding just as pods are placed there.

The source may then revoke the placements. Meanwhile, manifest requests arrive late, the target
reads its decisions late, and the source gets a new leader. No pod may run twice (I1).
"""

from __future__ import annotations

from random import Random
from typing import Final

from simulator.cluster_plan import ClusterPlan
from simulator.plan import (
    Burst,
    Fault,
    Kill,
    LostRequests,
    NoPods,
    Partition,
    Pause,
    Plan,
    SlowDelivery,
)

_SOURCE: Final = "agent-c1-1"
_TARGET: Final = "agent-c2-1"
_FAILS_AT_S: Final = 5.0
_PODS: Final = (("small", 200, ""), ("large", 1500, ""), ("pinned", 200, "c2"))
"""The name, CPU request and pin of each kind of pod. A large pod returns to the same target."""


def generate_failover_plan(seed: int, random: Random) -> Plan:
    """Generate a plan in which the target with the most room fails just before pods are created."""
    bursts = (
        Burst(
            at_s=_FAILS_AT_S + 0.1, cluster="c1", name=name, count=2, milli=milli, run_s=20, pin=pin
        )
        for name, milli, pin in random.sample(_PODS, random.randint(1, 2))
    )
    faults = [*_draw_target_faults(random), *_draw_leader_change(random)]
    return Plan(
        seed=seed,
        clusters=(ClusterPlan(name="c1", nodes=(1000,)), ClusterPlan(name="c2", nodes=(4000,))),
        schedulers=1,
        lost_after_s=random.choice((12, 20, 40)),
        fault_phase_s=45,
        workload=tuple(bursts),
        faults=tuple(sorted(faults, key=lambda item: item.at_s)),
        failover=True,
    )


def _draw_target_faults(random: Random) -> list[Fault]:
    at_s, for_s = _FAILS_AT_S, random.uniform(10, 30)
    lag = SlowDelivery(at_s=at_s, process=_TARGET, for_s=5, delay_s=45)
    choices: list[list[Fault]] = [
        [Partition(at_s=at_s, who="c2", for_s=for_s)],
        [Kill(at_s=at_s, process=_TARGET, calls=0, down_s=for_s)],
        # The target requests the pod's manifest late, before it has read the pod's withdrawal.
        [LostRequests(at_s=at_s, process=_TARGET, for_s=for_s * 2 / 3), lag],
        # The target has the manifest, but creates the delegate much later.
        [NoPods(at_s=at_s, cluster="c2", for_s=for_s, stored=False), lag],
    ]
    return random.choices(choices, weights=(1, 1, 3, 2))[0]


def _draw_leader_change(random: Random) -> list[Fault]:
    # The leader changes either right after the placement, or around its withdrawal.
    at_s = _FAILS_AT_S + random.choice((random.uniform(0, 2), random.uniform(10, 16)))
    choices: list[list[Fault]] = [
        [],
        [Kill(at_s=at_s, process=_SOURCE, calls=random.randrange(4), down_s=0.5)],
        [Pause(at_s=at_s, process=_SOURCE, for_s=7)],
    ]
    return random.choice(choices)
