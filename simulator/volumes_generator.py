"""Generates plans in which pods race for new claims, while claims and clusters are disrupted."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Final

from msgspec.structs import replace

from simulator.cluster_plan import ClusterPlan
from simulator.fault_generator import FaultGenerator
from simulator.group_plan import DisruptGroup
from simulator.groups_generator import generate_groups_plan
from simulator.older_agents import LAST_SCHEMA_WITHOUT_VOLUMES
from simulator.plan import (
    ApiDown,
    ApiErrors,
    BadAppends,
    BadFrame,
    BadRequests,
    BreakStarts,
    BreakWatches,
    DeleteDelegate,
    DeletePod,
    Fault,
    LateWrites,
    LostRequests,
    NoPods,
    Operation,
    Partition,
    Plan,
    ReleasePod,
    RemoveCluster,
    RemoveNode,
    StopAgents,
    Upgrade,
)
from simulator.storage_cluster import IMMEDIATE_CLASS, RETAINING_CLASS
from simulator.volume_plan import (
    CreateClaim,
    DeleteClaim,
    DeleteGuestClaim,
    DisruptStorage,
    DrainNode,
    ExpandClaim,
    InterruptAgent,
    LoseLog,
    MountClaims,
    StorageTrouble,
)

_FIRST_PODS_S: Final = 5.0
_FAULT_PHASE_S: Final = 28.0


def generate_volumes_plan(seed: int, random: Random) -> Plan:
    """Generate a plan with claims. The seed's last digit can select a special situation."""
    if seed % 10 == 4:
        return _generate_groups_with_claims(seed, random)
    generator = _VolumesGenerator(random)
    workload = [*generator.draw_claims_and_pods(races=seed % 10 not in {5, 6, 7, 9})]
    workload += [generator.draw_disruption() for _ in range(random.choice((0, 1, 2, 3, 5)))]
    faults = generator.draw_faults()
    if seed % 10 == 9:
        # No process may start during the recovery, and no late append may reach the new log.
        workload = [item for item in workload if not isinstance(item, StopAgents | RemoveCluster)]
        faults = [item for item in faults if not isinstance(item, BadAppends | ApiDown)]
        workload.append(LoseLog(at_s=random.choice((generator.draw_time_s(), _FIRST_PODS_S + 0.5))))
    elif seed % 10 == 8:
        at_s, for_s = random.uniform(1, 8), random.uniform(0.5, 4)
        workload.append(Upgrade(at_s=at_s, for_s=for_s, agents=LAST_SCHEMA_WITHOUT_VOLUMES))
    elif seed % 10 == 7:
        workload += generator.draw_unseen_start()
        # A stale watch that expires never delivers the last states of the removed pod.
        at_s = _FIRST_PODS_S + 1.5
        faults += [
            BreakWatches(at_s=at_s, cluster=c.name, compact=True) for c in generator.clusters
        ]
    elif seed % 10 in {5, 6}:
        workload += generator.draw_failed_start()
    elif seed % 10 == 2:
        workload += [generator.draw_node_disruption() for _ in range(random.randint(1, 3))]
    return Plan(
        seed=seed,
        clusters=generator.clusters,
        schedulers=1,
        lost_after_s=12,
        fault_phase_s=_FAULT_PHASE_S,
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
        faults=tuple(sorted(faults, key=lambda item: item.at_s)),
    )


def _generate_groups_with_claims(seed: int, random: Random) -> Plan:
    """Generate disrupted groups whose members share a claim, or have one claim each."""
    # The first argument selects the variant of the plan. Variant 4 has inferred StatefulSets.
    plan = generate_groups_plan(random.choice((0, 0, 4)), random)
    # A group with data cannot escape a lasting disruption, so most disruptions must end.
    workload = [
        replace(item, for_s=item.for_s or random.choice((0, 3, 8, 15)))
        if isinstance(item, DisruptGroup)
        else item
        for item in plan.workload
        if item not in plan.groups
    ]
    disks = random.choice(("node", "cluster"))
    for group in plan.groups:
        claim = f"{group.name}-{{}}"
        if group.kind not in {"StatefulSet", "Pod"}:
            claim, disks = group.name, "cluster"
        # An update can add one replica.
        names = sorted({claim.format(ordinal) for ordinal in range(group.replicas + 1)})
        workload += [CreateClaim(at_s=3, cluster=group.cluster, name=name) for name in names]
        workload.append(replace(group, claim=claim))
    if random.random() < 0.3:
        cluster, failing = random.choice(plan.clusters[1:]), StorageTrouble.FAILING_PROVISIONER
        workload.append(DisruptStorage(at_s=3, cluster=cluster.name, trouble=failing, for_s=0))
    return replace(
        plan,
        seed=seed,
        fault_phase_s=plan.fault_phase_s + 15,
        clusters=tuple(replace(each, disks=disks) for each in plan.clusters),
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
    )


class _VolumesGenerator:
    def __init__(self, random: Random) -> None:
        self._random = random
        both = ("source", "target")
        roles = [random.choice((both, both, both, ("source",))), random.choice((both, ("target",)))]
        roles += [("target",)] * (random.random() < 0.5)
        self.clusters = tuple(
            ClusterPlan(
                name=f"c{number + 1}",
                nodes=(2000, 2000) if number else (1000,),
                roles=each,
                agents=random.choice((1, 1, 1, 1, 2)),
                disks=random.choice(("node", "cluster")),
                lacks_claim_policy=random.random() < 0.05,
            )
            for number, each in enumerate(roles)
        )
        self._names = [cluster.name for cluster in self.clusters]
        self._targets = [cluster.name for cluster in self.clusters if "target" in cluster.roles]

    def draw_time_s(self) -> float:
        """Return a random time, usually while a claim is held and its first pod is starting."""
        low_s, high_s = self._random.choice(((0, 0.15), (0.9, 1.4), (0, 4), (0, 15), (0, 15)))
        return round(_FIRST_PODS_S + self._random.uniform(low_s, high_s), 3)

    def draw_claims_and_pods(self, *, races: bool) -> Iterator[Operation]:
        """Yield the claims of each source, with their pods, expansions and deletions.

        With `races`, several pods compete to be the first pod of a claim.
        """
        random = self._random
        claims = [("c1", name) for name in "ab"[: random.randint(1, 2)]]
        if len(claims) == 2 and random.random() < 0.6:
            at_s = random.choice((_FIRST_PODS_S, self.draw_time_s()))
            yield self._draw_pod(at_s, "c1", "both", ("a", "b"))
        if "source" in self.clusters[1].roles and random.random() < 0.4:
            claims.append(("c2", "a"))
        for cluster, name in claims:
            (chosen,) = random.choices(("", RETAINING_CLASS, IMMEDIATE_CLASS), (14, 5, 1))
            yield CreateClaim(
                at_s=_FIRST_PODS_S + random.choice((-2, -2, 0, 0.05)),
                cluster=cluster,
                name=name,
                storage_class=chosen if cluster == "c1" else "",
            )
            delays_s = [0, *(random.uniform(0, 0.12) for _ in range(races * random.randint(0, 2)))]
            times_s = [*(_FIRST_PODS_S + each for each in delays_s), self.draw_time_s()]
            for number, at_s in enumerate(times_s):
                yield self._draw_pod(at_s, cluster, f"{name}{number}", (name,))
            if random.random() < 0.3:
                yield ExpandClaim(at_s=self.draw_time_s() + 2, cluster=cluster, name=name)
            for _ in range(random.choice((0, 0, 1, 1, 2))):
                yield DeleteClaim(
                    at_s=self.draw_time_s(),
                    cluster=cluster,
                    name=name,
                    retains=random.random() < 0.3,
                    recreates=random.random() < 0.7,
                    rebinds=random.random() < 0.6,
                )

    def _draw_pod(self, at_s: float, cluster: str, name: str, claims: tuple[str, ...]) -> Operation:
        random = self._random
        plain = random.random() < (0.05 if at_s == _FIRST_PODS_S else 0.35)
        return MountClaims(
            at_s=at_s,
            cluster=cluster,
            name=name,
            claims=claims,
            # A large pod does not fit into c1.
            milli=200 if plain else random.choice((200, 1500)),
            run_s=random.choice((0.1, 1, 4)),
            pin="" if plain or random.random() < 0.6 else random.choice(self._targets),
            plain=plain,
            replacements=random.choice((0, 0, 0, 1, 2)),
        )

    def draw_failed_start(self) -> Iterator[Operation]:
        """Yield temporary start failures in the targets, so that starts race with withdrawals."""
        random, at_s = self._random, _FIRST_PODS_S
        for cluster in self._names[1:]:
            for_s = round(random.choice((random.uniform(2, 5), random.uniform(5, 20))), 2)
            if trouble := random.choice(("image", "image", "refused", "")):
                yield BreakStarts(at_s=at_s, cluster=cluster, trouble=trouble, for_s=for_s)
            else:
                failing = StorageTrouble.RESCHEDULING_PROVISIONER
                yield DisruptStorage(at_s=at_s, cluster=cluster, trouble=failing, for_s=for_s)

    def draw_unseen_start(self) -> Iterator[Operation]:
        """Yield the removal of a first pod that has just started, before its agent notices that."""
        random, at_s = self._random, _FIRST_PODS_S + 0.5
        for cluster in self._names[1:]:
            stale = DisruptStorage(
                at_s=at_s, cluster=cluster, trouble=StorageTrouble.STALE_PODS, for_s=5
            )
            yield random.choice((stale, StopAgents(at_s=at_s, cluster=cluster, for_s=3)))
        yield DeleteDelegate(at_s=at_s + random.uniform(0.6, 0.9), number=0, grace_s=0)

    def draw_node_disruption(self) -> Operation:
        """Return a random operation that drains a node, or removes it with its local disks."""
        random = self._random
        at_s, for_s = self.draw_time_s(), round(random.uniform(1, 15), 2)
        cluster = random.choice((*self.clusters, self.clusters[1]))
        number = random.choice((0, 0, len(cluster.nodes) - 1))
        if random.random() < 0.5:
            return RemoveNode(at_s=at_s, cluster=cluster.name, number=number, for_s=for_s)
        node = f"{cluster.name}-n{number + 1}"
        return DrainNode(at_s=at_s, cluster=cluster.name, node=node, for_s=for_s)

    def draw_disruption(self) -> Operation:
        """Draw an operation that interferes with pods, storage or agents."""
        random = self._random
        at_s, for_s = self.draw_time_s(), round(random.uniform(1, 15), 2)
        early_s = random.choice((_FIRST_PODS_S - 1, at_s))
        cluster, number = random.choice((*self._names, "c2")), random.randrange(100)
        trouble, grace_s = random.choice(list(StorageTrouble)), random.choice((None, 0))
        lasting = random.choice(
            (StorageTrouble.FAILING_PROVISIONER, StorageTrouble.NO_TARGET_CONSENT)
            if cluster != "c1"
            else (StorageTrouble.NO_SOURCE_CONSENT,)
        )
        start_failure = random.choice(("image", "image", "refused"))
        writes, is_alive = random.randint(1, 9), random.random() < 0.4
        weights: dict[Operation, int] = {
            DisruptStorage(at_s=early_s, cluster=cluster, trouble=trouble, for_s=for_s): 9,
            DisruptStorage(at_s=early_s, cluster=cluster, trouble=lasting, for_s=0): 2,
            InterruptAgent(
                at_s=early_s, cluster=cluster, writes=writes, pauses=is_alive, for_s=for_s
            ): 8,
            BreakStarts(at_s=early_s, cluster=cluster, trouble=start_failure, for_s=for_s): 4,
            DeletePod(at_s=at_s, number=number, grace_s=grace_s): 2,
            DeleteDelegate(at_s=at_s, number=number, grace_s=grace_s): 3,
            ReleasePod(at_s=at_s, number=number): 1,
            DeleteGuestClaim(at_s=at_s, number=number): 2,
            StopAgents(at_s=at_s, cluster=cluster, for_s=for_s): 1,
            RemoveCluster(at_s=at_s, cluster=cluster, cut=is_alive, silent_s=for_s, for_s=5): 1,
        }
        return random.choices(list(weights), list(weights.values()))[0]

    def draw_faults(self) -> list[Fault]:
        """Draw ordinary faults, and faults that hit the requests of the volume protocol."""
        random = self._random
        common = FaultGenerator(random, self.clusters, 1, _FAULT_PHASE_S).generate_common_faults()
        # A forged resync can block pods forever.
        faults: list[Fault] = [each for each in common if not isinstance(each, BadFrame)]
        del faults[random.choice((0, 0, 2, 5)) :]
        for _ in range(random.choice((0, 1, 1, 2))):
            at_s = random.choice((_FIRST_PODS_S, self.draw_time_s()))
            cluster, for_s = random.choice(self._names), round(random.uniform(1, 12), 2)
            choices: list[Fault] = [
                LateWrites(at_s=at_s, cluster=cluster, for_s=for_s, delay_s=2),
                LateWrites(at_s=at_s, cluster=cluster, for_s=for_s, delay_s=10),
                ApiErrors(at_s=at_s, cluster=cluster, for_s=for_s, rate=40),
                BadRequests(at_s=at_s, for_s=for_s, rate=50),
                LostRequests(at_s=at_s, process=f"agent-{cluster}-1", for_s=for_s),
                NoPods(at_s=at_s, cluster=cluster, for_s=for_s, stored=random.random() < 0.5),
                Partition(at_s=at_s, who=cluster, for_s=for_s + 10),
            ]
            faults.append(random.choice(choices))
        return faults
