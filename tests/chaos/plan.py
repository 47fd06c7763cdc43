"""Draws a chaos run from a seed: faults, pods and bad frames, each with its time.

The system's reaction depends on the machine, but a run with the same seed has the same plan.
"""

from dataclasses import dataclass, field
from random import Random

# Wait this long before the first fault, so that some pods are in progress.
QUIET_S = 2.0

# Relative frequency of faults by kind of process. Starting an API server costs seconds of CPU.
WEIGHTS = {"nats": 4, "scheduler": 4, "agent": 4, "api": 2, "all nats": 1, "link": 6}
# A fault lasts as long as a short stall, as a restart, or longer than any timeout.
LENGTHS = ((0.05, 1.0), (1.0, 4.0), (4.0, 9.0))
SHARES = (4, 4, 2)
# TCP survives the short partitions, pings time out in the medium ones, and every timeout expires in
# the long ones.
SILENCES = ((1.0, 5.0), (5.0, 30.0), (30.0, 300.0))
_FORGETS = 0.5
# Only long runs use these faults, which outlast a Lease or a scheduler's term.
LONG = (10.0, 25.0)


@dataclass(frozen=True, kw_only=True)
class Fault:
    """A temporary failure of one process or network link.

    A process is `killed` (kill -9) or `paused` (SIGSTOP). A `silent` link drops all traffic in both
    directions without closing connections. If the link `forgets`, its existing connections stay
    dead after the fault.
    """

    at_s: float
    part: str
    how: str
    for_s: float
    forgets: bool = False

    def __str__(self):
        return f"{self.at_s:6.1f} s  {self.part} {self.how} for {self.for_s:.1f} s"


@dataclass(frozen=True, kw_only=True)
class PlannedPod:
    """An elected pod of c1 that is deleted at the age `delete_after_s`, or never if that is 0."""

    at_s: float
    name: str
    kind: str
    cluster: str = ""
    run_for: str = ""
    delete_after_s: float = 0.0
    notes: dict = field(default_factory=dict)
    cpu: str = "300m"
    secret: bool = False

    @property
    def impossible(self):
        """Whether the pod is too large for every cluster."""
        return self.kind == "impossible"


@dataclass(frozen=True, kw_only=True)
class BadFrame:
    """A bad frame that is stored in OBSERVATIONS."""

    at_s: float
    kind: str


@dataclass(frozen=True, kw_only=True)
class Plan:
    """All faults, pods and bad frames, in the order of time."""

    seed: str
    duration_s: float
    faults: list
    planned_pods: list
    bad_frames: list

    def __str__(self):
        head = (
            f"seed {self.seed!r}, {self.duration_s:g} s: {len(self.faults)} faults, "
            f"{len(self.planned_pods)} pods, {len(self.bad_frames)} bad frames"
        )
        bad_frames = (f"{each.at_s:6.1f} s  a bad frame: {each.kind}" for each in self.bad_frames)
        return "\n  ".join([head, *map(str, self.faults), *bad_frames])


def draw(seed, parts, duration_s, *, pods_per_s=2.0, faults_per_s=0.7):
    """Draw a random plan for `parts` (see `kind_of`), without overlapping faults of one part."""
    # Three random generators, so that a change of one kind of event does not change the others.
    return Plan(
        seed=seed,
        duration_s=duration_s,
        faults=_faults(Random(f"{seed} faults"), parts, duration_s, faults_per_s),
        planned_pods=_planned_pods(Random(f"{seed} pods"), duration_s, pods_per_s),
        bad_frames=_bad_frames(Random(f"{seed} poison"), duration_s),
    )


def kind_of(part):
    """Return the kind of a process or link, given its name.

    Examples of names are `nats-0`, `scheduler`, `agent-c1-2`, `api-c2`, `all nats` and
    `link-scheduler-nats-0`.
    """
    return part if part in WEIGHTS else part.partition("-")[0]


def _faults(chance, parts, duration_s, per_s):
    kinds = sorted({kind_of(part) for part in parts})
    free_at = dict.fromkeys(parts, 0.0)
    faults, now_s = [], QUIET_S
    while True:
        now_s += chance.expovariate(per_s)
        if now_s >= duration_s:
            return faults
        kind = chance.choices(kinds, [WEIGHTS[each] for each in kinds])[0]
        part = chance.choice(sorted(each for each in parts if kind_of(each) == kind))
        how = "silent" if kind == "link" else chance.choice(["killed", "killed", "paused"])
        lengths = [*LENGTHS, LONG] if duration_s >= 90 else LENGTHS
        for_s = chance.uniform(*chance.choices(lengths, [*SHARES, 1][: len(lengths)])[0])
        busy = [part] if kind != "all nats" else [p for p in parts if kind_of(p).endswith("nats")]
        if any(free_at[each] > now_s for each in busy):
            continue
        for each in busy:
            free_at[each] = now_s + for_s + 0.5
        if kind == "nats" and "all nats" in parts:
            free_at["all nats"] = max(free_at["all nats"], now_s + for_s + 0.5)
        forgets = kind == "link" and chance.random() < _FORGETS
        faults.append(Fault(at_s=now_s, part=part, how=how, for_s=for_s, forgets=forgets))


def draw_silence(seed, links, duration_s, *, pods_per_s=1.0):
    """Draw a plan that partitions one link after another, in random order.

    A partition lasts for seconds, or for minutes in long runs.
    """
    chance, faults, now_s, left = Random(f"{seed} silence"), [], QUIET_S, []
    while now_s < duration_s:
        left = left or chance.sample(sorted(links), len(links))
        for_s = chance.uniform(*chance.choices(SILENCES, SHARES)[0])
        for_s = min(for_s, duration_s / 4)
        forgets = chance.random() < _FORGETS
        fault = Fault(at_s=now_s, part=left.pop(), how="silent", for_s=for_s, forgets=forgets)
        faults.append(fault)
        now_s += for_s + chance.uniform(0, 3)
    pods = _planned_pods(Random(f"{seed} pods"), duration_s, pods_per_s)
    return Plan(seed=seed, duration_s=duration_s, faults=faults, planned_pods=pods, bad_frames=[])


def _planned_pods(chance, duration_s, per_s):
    planned_pods, now_s = [], 0.0
    while now_s < duration_s:
        planned_pods.append(_planned_pod(chance, f"p{len(planned_pods) + 1}", now_s))
        now_s += chance.expovariate(per_s)
    return planned_pods


def _planned_pod(chance, name, at_s):
    kind = chance.choices(
        ["short", "failing", "long", "deleted early", "slow to stop", "impossible"],
        [8, 2, 2, 4, 2, 1],
    )[0]
    planned = {"at_s": at_s, "name": name, "kind": kind}
    planned["cluster"] = chance.choice(["", "", "c1", "c2"])
    planned["secret"] = chance.random() < 0.3
    seconds = chance.randint(1, 6)
    match kind:
        case "short":
            planned["run_for"] = f"{seconds}s"
        case "failing":
            planned |= {"run_for": f"{seconds}s", "notes": {"kwok.mcs/exit-code": "3"}}
        case "long":
            planned["delete_after_s"] = chance.uniform(10, 20)
        case "deleted early":
            planned["delete_after_s"] = chance.uniform(0, 4)
        case "slow to stop":
            planned |= {
                "delete_after_s": chance.uniform(2, 6),
                "notes": {"kwok.mcs/stop-after": f"{seconds}s"},
            }
        case "impossible":
            planned |= chance.choice([{"cluster": "nowhere"}, {"cpu": "64"}])
    return PlannedPod(**planned)


def _bad_frames(chance, duration_s):
    kinds = ["garbage", "misrouted", "replayed"]
    return sorted(
        (
            BadFrame(at_s=chance.uniform(QUIET_S, duration_s), kind=kinds[number % 3])
            for number in range(max(3, int(duration_s / 8)))
        ),
        key=lambda poison: poison.at_s,
    )
