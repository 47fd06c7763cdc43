"""Random generation of a plan's workload, which is the operations of users and administrators.

The order of the random draws defines what a seed means, so it must not change.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Final

import msgspec

from simulator.cluster_plan import ClusterPlan
from simulator.plan import (
    BreakStarts,
    Burst,
    CloseNamespace,
    CordonCluster,
    CordonNode,
    DeleteDelegate,
    DeletePod,
    Gang,
    Job,
    OpenGate,
    Operation,
    ReleasePod,
    RemoveCluster,
    RemoveNode,
    StopAgents,
    Upgrade,
)

_EARLIEST_S: Final = 4.0
"""Earliest time of an operation. Without faults, the initial clusters have joined by then."""

_SIGNAL_RATE: Final = 0.3
"""Fraction of bursts whose pods keep running until a user annotates them."""

_MIXED_GANG_RATE: Final = 0.1
"""Fraction of plans whose gangs contain pods with two different CPU requests."""

_COMPETITION_RATE: Final = 0.3
"""Fraction of plans in which ordinary pods compete with elected pods for free capacity."""

_HIGH_PRIORITY_RATE: Final = 0.15
"""Fraction of plans with high-priority pods."""

_COMPETITOR_MILLI: Final = 250
"""CPU request of each competing pod, in millicores."""


class WorkloadGenerator:
    """A generator of random operations, which start in the first 80 % of the fault phase."""

    def __init__(
        self, random: Random, clusters: tuple[ClusterPlan, ...], fault_phase_s: float
    ) -> None:
        self._random, self._fault_phase_s = random, fault_phase_s
        self._sources = [cluster.name for cluster in clusters if "source" in cluster.roles]
        self._cluster_names = [cluster.name for cluster in clusters]

    def generate_common_operations(self) -> tuple[Operation, ...]:
        """Generate one to four bursts, up to two Jobs, and up to five other operations."""
        random = self._random
        kinds: list[Callable[[], Operation]] = [
            *(self._delete_pod, self._delete_pod, self._delete_delegate, self._cordon_node),
            *(self._remove_node, self._cordon_cluster, self._stop_agents, self._release),
            *(self._remove_cluster, self._close_namespace),
        ]
        work = [self._draw_burst(number) for number in range(random.randint(1, 4))]
        work += [self._draw_job(number) for number in range(random.choice((0, 0, 1, 2)))]
        work += [random.choice(kinds)() for _ in range(random.randint(0, 5))]
        return tuple(work)

    def generate_gangs(self) -> tuple[Operation, ...]:
        """Generate one or two gangs for a third of the plans.

        A gang can be too large for the federation, or have fewer pods than its declared size.
        """
        return tuple(
            self._draw_gang(number) for number in range(self._random.choice((0, 0, 0, 0, 1, 2)))
        )

    def generate_start_failures(self) -> tuple[Operation, ...]:
        """Generate periods in which a cluster cannot start pods, for a third of the plans."""
        random = self._random
        return tuple(
            BreakStarts(
                at_s=self._draw_start_s(),
                cluster=self._draw_cluster(),
                trouble=random.choice(("config", "mount", "refused")),
                for_s=self._draw_duration_s(40),
            )
            for _ in range(random.choice((0, 0, 0, 0, 1, 2)))
        )

    def generate_gang_job(self) -> tuple[Operation, ...]:
        """Generate a Job whose pods form a gang, for a sixth of the plans."""
        if self._random.random() > 1 / 6:
            return ()
        job = self._draw_job(0)
        return (msgspec.structs.replace(job, name="k0", size=job.completions),)

    def generate_gate_removals(self) -> tuple[Operation, ...]:
        """Generate removals of the mcs scheduling gate by users, for a quarter of the plans."""
        counts = (0, 0, 0, 1, 3, 0, 0, 0)
        return tuple(
            OpenGate(at_s=self._draw_start_s(), number=self._draw_number())
            for _ in range(self._random.choice(counts))
        )

    def generate_upgrade(self) -> tuple[Operation, ...]:
        """Generate an upgrade of the schedulers and usually the agents, for one plan in eight."""
        if self._random.random() > 1 / 8:
            return ()
        at_s, for_s = self._draw_start_s(), self._draw_duration_s(5)
        agents = self._random.choice((1, 2, 3, 0, 4))
        # Schemas 5 to 10 share a choice with another value, because adding a choice would change
        # existing plans.
        if int(at_s) % 2 == 0:
            agents = {4: 5, 0: 6}.get(agents, agents)
        elif int(at_s) % 4 == 1:
            agents = {0: 7, 4: 8}.get(agents, agents)
        elif int(at_s) % 8 == 7:
            agents = {1: 9, 2: 10}.get(agents, agents)
        return (Upgrade(at_s=at_s, for_s=for_s, agents=agents),)

    def _draw_start_s(self) -> float:
        return round(self._random.uniform(_EARLIEST_S, self._fault_phase_s * 0.8), 2)

    def _draw_duration_s(self, max_s: float) -> float:
        return round(self._random.uniform(1, max_s), 2)

    def _draw_grace_s(self) -> int | None:
        return self._random.choice((None, 0, 1, 5))

    def _draw_number(self) -> int:
        return self._random.randrange(1000)

    def _draw_cluster(self) -> str:
        return self._random.choice(self._cluster_names)

    def _draw_burst(self, number: int) -> Operation:
        random = self._random
        return Burst(
            at_s=self._draw_start_s(),
            cluster=random.choice(self._sources),
            name=f"b{number}",
            count=random.choice((1, 1, 2, 4, 8)),
            milli=random.choice((100, 200, 400, 600)),
            run_s=random.choice((0.5, 2.0, 5.0, 15.0)),
            exit_code=random.choice((0, 0, 0, 1)),
            pin=random.choice(("", "", "", self._draw_cluster(), "nowhere")),
            selector=random.random() < 0.08,
            gate_s=random.choice((0.0, 0.0, 0.0, 5.0)),
            stay_s=random.choice((5, 300)),
            claim=number % 4 == 1,
        )

    def _draw_gang(self, number: int) -> Operation:
        random = self._random
        size = random.choice((2, 3, 4, 6, 10))
        count = size + random.choice((-1, 0, 0, 0, 1, 3))
        late = random.choice((0, 0, 1, count // 2))
        return Gang(
            at_s=self._draw_start_s(),
            cluster=random.choice(self._sources),
            name=f"g{number}",
            count=count,
            size=size,
            spread=random.random() < 0.3,
            late=late,
            late_s=self._draw_duration_s(12),
            milli=random.choice((100, 200, 300, 600)),
            run_s=random.choice((0.5, 5.0, 15.0)),
            exit_code=random.choice((0, 0, 0, 1)),
            pin=random.choice(("", "", "", "", self._draw_cluster())),
            gate_s=0.0 if late else random.choice((0.0, 5.0)),
            stay_s=random.choice((5, 300)),
        )

    def _draw_job(self, number: int) -> Job:
        random = self._random
        return Job(
            at_s=self._draw_start_s(),
            cluster=random.choice(self._sources),
            name=f"j{number}",
            completions=random.randint(1, 3),
            failures=random.randint(0, 2),
            milli=random.choice((100, 300)),
            run_s=random.choice((0.5, 3.0)),
        )

    def _delete_pod(self) -> Operation:
        return DeletePod(
            at_s=self._draw_start_s(), number=self._draw_number(), grace_s=self._draw_grace_s()
        )

    def _delete_delegate(self) -> Operation:
        return DeleteDelegate(
            at_s=self._draw_start_s(), number=self._draw_number(), grace_s=self._draw_grace_s()
        )

    def _cordon_node(self) -> Operation:
        return CordonNode(
            at_s=self._draw_start_s(),
            cluster=self._draw_cluster(),
            number=self._draw_number(),
            for_s=self._draw_duration_s(10),
            virtual=self._random.random() < 0.4,
        )

    def _remove_node(self) -> Operation:
        return RemoveNode(
            at_s=self._draw_start_s(),
            cluster=self._draw_cluster(),
            number=self._draw_number(),
            for_s=self._draw_duration_s(15),
        )

    def _cordon_cluster(self) -> Operation:
        return CordonCluster(
            at_s=self._draw_start_s(), cluster=self._draw_cluster(), for_s=self._draw_duration_s(15)
        )

    def _stop_agents(self) -> Operation:
        return StopAgents(
            at_s=self._draw_start_s(), cluster=self._draw_cluster(), for_s=self._draw_duration_s(20)
        )

    def _close_namespace(self) -> Operation:
        return CloseNamespace(
            at_s=self._draw_start_s(), cluster=self._draw_cluster(), for_s=self._draw_duration_s(15)
        )

    def _release(self) -> Operation:
        return ReleasePod(at_s=self._draw_start_s(), number=self._draw_number())

    def _remove_cluster(self) -> Operation:
        random = self._random
        return RemoveCluster(
            at_s=self._draw_start_s(),
            cluster=self._draw_cluster(),
            for_s=random.choice((self._draw_duration_s(20), round(random.uniform(0, 1.5), 2))),
            silent_s=random.choice((1.0, 10.0)),
            cut=random.random() < 0.5,
        )


def mix_gang_requests(random: Random, gangs: tuple[Operation, ...]) -> tuple[Operation, ...]:
    """Return the gangs, in some plans with a different CPU request for every second pod."""
    if random.random() >= _MIXED_GANG_RATE:
        return gangs
    milli = random.choice((100, 300, 800))
    return tuple(msgspec.structs.replace(gang, other_milli=milli) for gang in gangs)


def add_exit_signals(random: Random, workload: tuple[Operation, ...]) -> tuple[Operation, ...]:
    """Return the workload, with some bursts changed to run until a user annotates their pods."""
    return tuple(
        msgspec.structs.replace(item, signal_s=round(random.uniform(0.1, 20), 2))
        if type(item) is Burst and random.random() < _SIGNAL_RATE
        else item
        for item in workload
    )


def add_high_priority_pods(
    random: Random, workload: list[Operation], clusters: tuple[ClusterPlan, ...]
) -> tuple[list[Operation], tuple[ClusterPlan, ...]]:
    """Add a burst of high-priority pods to some plans, shortly after a burst that it can preempt.

    Returns:
        The workload and the clusters. If a burst was added, every cluster has its PriorityClass.
    """
    bursts = [item for item in workload if isinstance(item, Burst)]
    if random.random() >= _HIGH_PRIORITY_RATE or not bursts:
        return workload, clusters
    victims = random.choice(bursts)
    urgent = Burst(
        at_s=round(victims.at_s + random.uniform(0.2, 4), 2),
        cluster=victims.cluster,
        name="u",
        count=random.choice((3, 6, 9)),
        milli=random.choice((200, 400)),
        run_s=random.choice((2.0, 15.0)),
        urgent=True,
    )
    return [*workload, urgent], tuple(
        msgspec.structs.replace(cluster, urgent=True) for cluster in clusters
    )


def add_competing_pods(
    random: Random, workload: list[Operation], clusters: tuple[ClusterPlan, ...]
) -> list[Operation]:
    """Add ordinary pods that fill a source cluster right after a burst, in some plans.

    The ordinary pods take capacity that the scheduler may have just reserved for the elected pods.
    """
    bursts = [item for item in workload if isinstance(item, Burst)]
    if random.random() >= _COMPETITION_RATE or not bursts:
        return workload
    burst = random.choice(bursts)
    capacity = next(sum(cluster.nodes) for cluster in clusters if cluster.name == burst.cluster)
    competitors = Burst(
        # A few milliseconds is about the time that mcs needs to place the elected pods.
        at_s=round(burst.at_s + random.uniform(0.004, 0.014), 3),
        cluster=burst.cluster,
        name="r",
        count=capacity // _COMPETITOR_MILLI,
        milli=_COMPETITOR_MILLI,
        run_s=random.choice((15.0, 40.0)),
        plain=True,
    )
    return [*workload, competitors]
