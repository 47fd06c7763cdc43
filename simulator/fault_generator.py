"""Random generation of the faults of a plan.

The order of the random draws defines what a seed means, so it must not change.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Final

from simulator.cluster_plan import ClusterPlan, list_process_names
from simulator.plan import (
    BAD_FRAME_KINDS,
    FORGED_KINDS,
    ApiDown,
    ApiErrors,
    BadAppends,
    BadFrame,
    BadRequests,
    BreakWatches,
    Fault,
    Kill,
    LoseTail,
    LossyConnection,
    NatsDown,
    NoPods,
    Partition,
    Pause,
    Silence,
    SlowDelivery,
)

_FIRST_START_FAILURE_RATE: Final = 0.1
"""Probability that a process's appends fail right after its first start."""
_RESTART_FAILURE_RATE: Final = 0.4
"""Probability that a killed process's appends fail right after its restart."""


class FaultGenerator:
    """A generator of random faults, which range from very brief to longer than the timeouts."""

    def __init__(
        self,
        random: Random,
        clusters: tuple[ClusterPlan, ...],
        schedulers: int,
        fault_phase_s: float,
    ) -> None:
        self._random, self._fault_phase_s = random, fault_phase_s
        self._cluster_names = [cluster.name for cluster in clusters]
        self.processes = list_process_names(clusters, schedulers)

    def generate_common_faults(self) -> list[Fault]:
        """Generate between 1 and 20 faults of the common kinds, which lose no acknowledged data."""
        random = self._random
        # A kind that is listed several times is chosen more often.
        kinds: list[Callable[[], Fault]] = [
            *(
                self._draw_kill,
                self._draw_kill,
                self._draw_kill,
                self._draw_pause,
                self._draw_partition,
                self._draw_partition,
            ),
            *(
                self._draw_nats_down,
                self._draw_bad_appends,
                self._draw_bad_appends,
                self._draw_slow_delivery,
            ),
            *(
                self._draw_bad_requests,
                self._draw_bad_frame,
                self._draw_bad_frame,
                self._draw_api_errors,
            ),
            *(self._draw_api_errors, self._draw_api_down, self._draw_break_watches),
        ]
        return [random.choice(kinds)() for _ in range(random.choice((1, 3, 6, 12, 20)))]

    def generate_data_loss(self) -> Fault:
        """Generate a loss of acknowledged messages that occurs late in the fault phase."""
        random = self._random
        return LoseTail(
            at_s=round(random.uniform(self._fault_phase_s * 0.4, self._fault_phase_s * 0.9), 2),
            stream=random.choice(("OBSERVATIONS", "DECISIONS")),
            count=random.randint(1, 5),
            for_s=round(random.uniform(0.1, 3.0), 2),
        )

    def generate_pod_creation_failure(self) -> Fault:
        """Generate a failure to create pods that is long enough to move pods to other targets."""
        return NoPods(
            at_s=round(self._random.uniform(0.5, self._fault_phase_s / 3), 2),
            cluster=self._draw_cluster(),
            for_s=round(self._fault_phase_s * self._random.uniform(0.2, 1), 2),
            stored=self._random.random() < 0.3,
        )

    def generate_lossy_connections(self) -> list[Fault]:
        """Generate faults that drop, duplicate or delay the NATS messages of single processes."""
        return [self._draw_lossy_connection() for _ in range(self._random.choice((1, 2, 4)))]

    def generate_silences(self) -> list[Fault]:
        """Generate faults that drop a process's NATS traffic without closing its connection."""
        return [self._draw_silence() for _ in range(self._random.choice((1, 2, 4)))]

    def _draw_start_s(self) -> float:
        return round(self._random.uniform(0.5, self._fault_phase_s * 0.95), 2)

    def _draw_duration_s(self) -> float:
        random = self._random
        return round(random.choice((0.3, 2.0, 6.0, 12.0)) * random.uniform(0.5, 2.0), 2)

    def _draw_process(self) -> str:
        return self._random.choice(self.processes)

    def _draw_cluster(self) -> str:
        return self._random.choice(self._cluster_names)

    def _draw_kill(self) -> Fault:
        random = self._random
        down_s = round(random.choice((0.1, 1.0, 10.0)) * random.uniform(0.5, 2), 2)
        calls = random.randint(0, 12)
        return Kill(
            at_s=self._draw_start_s(), process=self._draw_process(), calls=calls, down_s=down_s
        )

    def _draw_pause(self) -> Fault:
        return Pause(
            at_s=self._draw_start_s(), process=self._draw_process(), for_s=self._draw_duration_s()
        )

    def _draw_partition(self) -> Fault:
        who = self._random.choice((self._draw_process(), self._draw_cluster()))
        return Partition(at_s=self._draw_start_s(), who=who, for_s=self._draw_duration_s())

    def _draw_silence(self) -> Fault:
        return Silence(
            at_s=self._draw_start_s(), process=self._draw_process(), for_s=self._draw_duration_s()
        )

    def _draw_nats_down(self) -> Fault:
        return NatsDown(at_s=self._draw_start_s(), for_s=self._draw_duration_s())

    def _draw_bad_appends(self) -> Fault:
        rate = self._random.choice((5, 20, 60))
        process = self._draw_process()
        return BadAppends(
            at_s=self._draw_start_s(), process=process, for_s=2 * self._draw_duration_s(), rate=rate
        )

    def _draw_slow_delivery(self) -> Fault:
        delay_s = self._random.choice((0.05, 0.5, 3.0))
        process = self._draw_process()
        return SlowDelivery(
            at_s=self._draw_start_s(),
            process=process,
            for_s=self._draw_duration_s(),
            delay_s=delay_s,
        )

    def _draw_lossy_connection(self) -> Fault:
        rate = self._random.choice((2, 10, 40))
        process = self._draw_process()
        return LossyConnection(
            at_s=self._draw_start_s(), process=process, for_s=2 * self._draw_duration_s(), rate=rate
        )

    def _draw_bad_requests(self) -> Fault:
        rate = self._random.choice((20, 60))
        return BadRequests(at_s=self._draw_start_s(), for_s=self._draw_duration_s(), rate=rate)

    def _draw_bad_frame(self) -> Fault:
        # Prefer forged frames, because they pass decoding and so exercise more code.
        kind = self._random.choice((*range(BAD_FRAME_KINDS), *FORGED_KINDS, *FORGED_KINDS))
        return BadFrame(at_s=self._draw_start_s(), cluster=self._draw_cluster(), kind=kind)

    def _draw_api_errors(self) -> Fault:
        rate = self._random.choice((5, 20, 50))
        cluster = self._draw_cluster()
        return ApiErrors(
            at_s=self._draw_start_s(), cluster=cluster, for_s=self._draw_duration_s(), rate=rate
        )

    def _draw_api_down(self) -> Fault:
        return ApiDown(
            at_s=self._draw_start_s(), cluster=self._draw_cluster(), for_s=self._draw_duration_s()
        )

    def _draw_break_watches(self) -> Fault:
        compact = self._random.random() < 0.5
        return BreakWatches(
            at_s=self._draw_start_s(), cluster=self._draw_cluster(), compact=compact
        )


def generate_startup_faults(
    random: Random, faults: list[Fault], processes: list[str], fault_phase_s: float
) -> list[Fault]:
    """Generate append failures that begin when a process starts or restarts.

    These failures are especially revealing, because all later frames of a process depend on its
    first
    frames.
    """
    starts = [
        (process, 0.0) for process in processes if random.random() < _FIRST_START_FAILURE_RATE
    ]
    kills = (item for item in faults if isinstance(item, Kill))
    starts += [
        (k.process, k.at_s + k.down_s) for k in kills if random.random() < _RESTART_FAILURE_RATE
    ]
    return [
        BadAppends(
            at_s=round(at_s, 2),
            process=process,
            for_s=round(random.uniform(3, 25), 2),
            rate=random.choice((40, 80)),
        )
        for process, at_s in starts
        if at_s < fault_phase_s * 0.95
    ]
