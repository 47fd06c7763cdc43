"""Generates the workload of a plan: what users and administrators do."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Final

import msgspec

from simulator.plan import (
    BreakStarts,
    Burst,
    CloseNamespace,
    ClusterPlan,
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

_SETTLED_S: Final = 4.0  # all clusters have joined by then, without faults
_SIGNALLED: Final = 0.3  # share of bursts whose pods end only once they are annotated
_MIXED: Final = 0.1  # share of plans whose gangs have pods of two sizes
_CONTESTED: Final = 0.3  # share of plans in which ordinary pods take the room of elected ones
_URGENT: Final = 0.15  # share of plans with urgent pods
_RIVAL: Final = 250  # millicores of each


class WorkloadGenerator:
    """Generates what users do, before the last part of the fault phase."""

    def __init__(self, random: Random, clusters: tuple[ClusterPlan, ...], act_s: float) -> None:
        self._random, self._act_s = random, act_s
        self._sources = [cluster.name for cluster in clusters if "source" in cluster.roles]
        self._names = [cluster.name for cluster in clusters]

    def all(self) -> tuple[Operation, ...]:
        """Bursts, perhaps Jobs, and a few other operations."""
        random = self._random
        kinds: list[Callable[[], Operation]] = [
            *(self._delete_pod, self._delete_pod, self._delete_delegate, self._cordon_node),
            *(self._remove_node, self._cordon_cluster, self._leave, self._release),
            *(self._remove_cluster, self._close_namespace),
        ]
        work = [self._burst(number) for number in range(random.randint(1, 4))]
        work += [self._job(number) for number in range(random.choice((0, 0, 1, 2)))]
        work += [random.choice(kinds)() for _ in range(random.randint(0, 5))]
        return tuple(work)

    def gangs(self) -> tuple[Operation, ...]:
        """Gangs, in every third plan: of any size, also larger than the federation, or never
        complete.
        """
        return tuple(
            self._gang(number) for number in range(self._random.choice((0, 0, 0, 0, 1, 2)))
        )

    def broken_starts(self) -> tuple[Operation, ...]:
        """Clusters where pods cannot start for a while, in every third plan."""
        random = self._random
        return tuple(
            BreakStarts(
                at_s=self._at_s(),
                cluster=self._cluster(),
                trouble=random.choice(("config", "mount", "refused")),
                for_s=self._for_s(40),
            )
            for _ in range(random.choice((0, 0, 0, 0, 1, 2)))
        )

    def grouped(self) -> tuple[Operation, ...]:
        """A Job whose pods are a gang, in every sixth plan."""
        if self._random.random() > 1 / 6:
            return ()
        job = self._job(0)
        return (msgspec.structs.replace(job, name="k0", size=job.completions),)

    def opened_gates(self) -> tuple[Operation, ...]:
        """Pods that run at home since a user opened their gate, in every fourth plan."""
        counts = (0, 0, 0, 1, 3, 0, 0, 0)
        return tuple(
            OpenGate(at_s=self._at_s(), number=self._number())
            for _ in range(self._random.choice(counts))
        )

    def upgrades(self) -> tuple[Operation, ...]:
        """An upgrade of the schedulers, and mostly of the agents, in every eighth plan."""
        if self._random.random() > 1 / 8:
            return ()
        at_s, for_s = self._at_s(), self._for_s(5)
        agents = self._random.choice((1, 2, 3, 0, 4))
        # Schemas 4 and 5 share one choice, because another would shift all later draws.
        if agents == 4 and int(at_s) % 2 == 0:
            agents = 5
        return (Upgrade(at_s=at_s, for_s=for_s, agents=agents),)

    def _at_s(self) -> float:
        return round(self._random.uniform(_SETTLED_S, self._act_s * 0.8), 2)

    def _for_s(self, max_s: float) -> float:
        return round(self._random.uniform(1, max_s), 2)

    def _grace_s(self) -> int | None:
        return self._random.choice((None, 0, 1, 5))

    def _number(self) -> int:
        return self._random.randrange(1000)

    def _cluster(self) -> str:
        return self._random.choice(self._names)

    def _burst(self, number: int) -> Operation:
        random = self._random
        return Burst(
            at_s=self._at_s(),
            cluster=random.choice(self._sources),
            name=f"b{number}",
            count=random.choice((1, 1, 2, 4, 8)),
            milli=random.choice((100, 200, 400, 600)),
            run_s=random.choice((0.5, 2.0, 5.0, 15.0)),
            exit_code=random.choice((0, 0, 0, 1)),
            pin=random.choice(("", "", "", self._cluster(), "nowhere")),
            selector=random.random() < 0.08,
            gate_s=random.choice((0.0, 0.0, 0.0, 5.0)),
            stay_s=random.choice((5, 300)),
            claim=number % 4 == 1,
        )

    def _gang(self, number: int) -> Operation:
        random = self._random
        size = random.choice((2, 3, 4, 6, 10))
        count = size + random.choice((-1, 0, 0, 0, 1, 3))
        late = random.choice((0, 0, 1, count // 2))
        return Gang(
            at_s=self._at_s(),
            cluster=random.choice(self._sources),
            name=f"g{number}",
            count=count,
            size=size,
            spread=random.random() < 0.3,
            late=late,
            late_s=self._for_s(12),
            milli=random.choice((100, 200, 300, 600)),
            run_s=random.choice((0.5, 5.0, 15.0)),
            exit_code=random.choice((0, 0, 0, 1)),
            pin=random.choice(("", "", "", "", self._cluster())),
            gate_s=0.0 if late else random.choice((0.0, 5.0)),
            stay_s=random.choice((5, 300)),
        )

    def _job(self, number: int) -> Job:
        random = self._random
        return Job(
            at_s=self._at_s(),
            cluster=random.choice(self._sources),
            name=f"j{number}",
            completions=random.randint(1, 3),
            failures=random.randint(0, 2),
            milli=random.choice((100, 300)),
            run_s=random.choice((0.5, 3.0)),
        )

    def _delete_pod(self) -> Operation:
        return DeletePod(at_s=self._at_s(), number=self._number(), grace_s=self._grace_s())

    def _delete_delegate(self) -> Operation:
        return DeleteDelegate(at_s=self._at_s(), number=self._number(), grace_s=self._grace_s())

    def _cordon_node(self) -> Operation:
        return CordonNode(
            at_s=self._at_s(),
            cluster=self._cluster(),
            number=self._number(),
            for_s=self._for_s(10),
            virtual=self._random.random() < 0.4,
        )

    def _remove_node(self) -> Operation:
        return RemoveNode(
            at_s=self._at_s(),
            cluster=self._cluster(),
            number=self._number(),
            for_s=self._for_s(15),
        )

    def _cordon_cluster(self) -> Operation:
        return CordonCluster(at_s=self._at_s(), cluster=self._cluster(), for_s=self._for_s(15))

    def _leave(self) -> Operation:
        return StopAgents(at_s=self._at_s(), cluster=self._cluster(), for_s=self._for_s(20))

    def _close_namespace(self) -> Operation:
        return CloseNamespace(at_s=self._at_s(), cluster=self._cluster(), for_s=self._for_s(15))

    def _release(self) -> Operation:
        return ReleasePod(at_s=self._at_s(), number=self._number())

    def _remove_cluster(self) -> Operation:
        random = self._random
        return RemoveCluster(
            at_s=self._at_s(),
            cluster=self._cluster(),
            for_s=random.choice((self._for_s(20), round(random.uniform(0, 1.5), 2))),
            silent_s=random.choice((1.0, 10.0)),
            cut=random.random() < 0.5,
        )


def with_two_sizes(random: Random, gangs: tuple[Operation, ...]) -> tuple[Operation, ...]:
    """These gangs, in some plans with pods of two sizes."""
    if random.random() >= _MIXED:
        return gangs
    milli = random.choice((100, 300, 800))
    return tuple(msgspec.structs.replace(gang, other_milli=milli) for gang in gangs)


def with_signals(random: Random, workload: tuple[Operation, ...]) -> tuple[Operation, ...]:
    """The workload, with some bursts whose pods wait for an annotation before they end."""
    return tuple(
        msgspec.structs.replace(item, signal_s=round(random.uniform(0.1, 20), 2))
        if type(item) is Burst and random.random() < _SIGNALLED
        else item
        for item in workload
    )


def with_urgency(
    random: Random, workload: list[Operation], clusters: tuple[ClusterPlan, ...]
) -> tuple[list[Operation], tuple[ClusterPlan, ...]]:
    """The workload and the clusters, in some plans with pods that preempt others soon after these
    came.
    """
    bursts = [item for item in workload if isinstance(item, Burst)]
    if random.random() >= _URGENT or not bursts:
        return workload, clusters
    others = random.choice(bursts)
    urgent = Burst(
        at_s=round(others.at_s + random.uniform(0.2, 4), 2),
        cluster=others.cluster,
        name="u",
        count=random.choice((3, 6, 9)),
        milli=random.choice((200, 400)),
        run_s=random.choice((2.0, 15.0)),
        urgent=True,
    )
    return [*workload, urgent], tuple(
        msgspec.structs.replace(each, urgent=True) for each in clusters
    )


def with_rivals(
    random: Random, workload: list[Operation], clusters: tuple[ClusterPlan, ...]
) -> list[Operation]:
    """The workload, in some plans with ordinary pods that come just after elected ones, and take
    all the room of their cluster, which mcs may have chosen meanwhile.
    """
    bursts = [item for item in workload if isinstance(item, Burst)]
    if random.random() >= _CONTESTED or not bursts:
        return workload
    burst = random.choice(bursts)
    room = next(sum(each.nodes) for each in clusters if each.name == burst.cluster)
    rivals = Burst(
        at_s=round(burst.at_s + random.uniform(0.004, 0.014), 3),
        cluster=burst.cluster,
        name="r",
        count=room // _RIVAL,
        milli=_RIVAL,
        run_s=random.choice((15.0, 40.0)),
        plain=True,
    )
    return [*workload, rivals]
