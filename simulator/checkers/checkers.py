"""All checkers of one run."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial

from mcs.errors import BadSnapshot, LogLost
from mcs.log.snapshot_format import unpack
from mcs.names import Keys
from mcs.ports import Stream
from mcs.projections.serialization import restore
from mcs.projections.state import State
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.api_server.registry import Request
from mcs.testing.event_log import MemoryBroker
from simulator.checkers.copies import Copies
from simulator.checkers.final_state import (
    FinalState,
    check_answers,
    check_inventory,
    check_known,
)
from simulator.checkers.free_capacity import FreeCapacity
from simulator.checkers.journal import Journal
from simulator.checkers.logged_decisions import LoggedDecisions
from simulator.checkers.machines import Machines
from simulator.checkers.object_history import ObjectHistory
from simulator.checkers.permissions import Permissions, SecretScanner
from simulator.checkers.state_diff import (
    copied,
    differences,
    digest_defects,
    stale_digests,
)
from simulator.checkers.violations import Violations
from simulator.checkers.waiting_reasons import WaitingReasons
from simulator.checkers.writes import Writes

SNAPSHOTS = 3
"""The last snapshots that are checked at the end."""

RARE = 4
"""Every so many checks, digests are computed from scratch."""


class Checkers:
    """Observes the broker and the API servers until ``close``.

    ``secrets``: texts that must appear nowhere, each but in objects of the resource that it has
    here. Processes are named ``scheduler…`` or ``agent-<cluster>-<number>``.
    """

    def __init__(
        self,
        broker: MemoryBroker,
        clusters: Mapping[str, MemoryCluster],
        keys: Keys,
        *,
        secrets: Mapping[str, str] | None = None,
    ) -> None:
        self.violations = Violations(broker.clock)
        self.history = ObjectHistory(clusters, keys, self.violations.now_s)
        self.logged = LoggedDecisions(self.violations)
        self.journal = Journal(broker, self.violations)
        self._keys = keys
        self._saved: list[tuple[str, bytes]] = []
        self._checks = 0
        self._capacity = FreeCapacity(self.history)
        self._writes = Writes(self.history, self.logged, keys, self.violations)
        self.machines = Machines(self.history, self.logged, self.violations)
        self.copies = Copies(clusters, self.history, keys, self.violations)
        self._permissions = Permissions(self.violations)
        self._scanner = SecretScanner(secrets or {}, self.violations)
        listeners = (
            *(self._scanner.stored, self._permissions.stored),
            *(self.logged.stored, self.machines.stored),
        )
        self.journal.listeners.extend(listeners)
        self.history.listeners.append(self._writes.changed)
        self.history.listeners.append(self.machines.changed)
        self.history.writes.append(self._scanner.written)
        self.journal.begin()
        self.history.begin()

    @property
    def pods(self) -> int:
        """Number of proxies ever seen."""
        return len(self.history.proxies)

    def close(self) -> None:
        """Stop observing log records, which belong to the whole Python process."""
        self._scanner.close()

    # -- called by the world -------------------------------------------------------------------

    def wrote_object(self, process: str, cluster: str, request: Request) -> None:
        """An API server has carried out a write of a process; call it before anything else
        happens.
        """
        self._writes.wrote_object(process, cluster, request)
        self.copies.wrote_object(process, cluster, request)

    def read(self, process: str, subject: str) -> None:
        """A process reads a subject, or sends a request on it."""
        self._permissions.read(process, subject)

    def acknowledged(
        self, process: str, stream: Stream, sequence: int, messages: Sequence[tuple[str, bytes]]
    ) -> None:
        """A process got the answer to an append; ``sequence``: of its last message."""
        self._permissions.wrote(process, messages)
        self.journal.acknowledged(process, stream, sequence, messages)

    def appended_after_loss(self, process: str, stream: Stream, sequence: int) -> None:
        """A process appended to a log that has lost messages which the process knew."""
        text = f"{process} appended {stream} {sequence} after the log had lost messages it knew"
        self.violations.add("I6", text)

    def saved(self, process: str, data: bytes) -> None:
        """A scheduler saved a snapshot; the last ones are folded to the end of the log by
        ``check_end``.
        """
        self._saved = [*self._saved[1 - SNAPSHOTS :], (process, data)]

    def said(self, process: str, text: str) -> None:
        """A process printed this: an error by which it ended."""
        self._scanner.scan(f"what {process} said", text)

    def folded(self, process: str, state: State) -> None:
        """I3: compare the state of a live scheduler with the replay of the same history. It is
        skipped if the replay is ahead.
        """
        journal, replayed = self.journal, self.journal.replayed
        journal.follow()
        ahead = state.observed.sequence - replayed.observed.sequence
        if journal.stopped or state.decided != replayed.decided or ahead < 0:
            return
        mine: State = replayed
        if ahead:
            mine = copied(replayed)
            journal.observe_to(mine, state.observed.sequence)
        for text in differences(mine, state):
            at = f"after decision {state.decided.sequence}, observation {state.observed.sequence}"
            self.violations.add("I3", f"{process} {at} differs from the replay: {text}")

    # -- checks --------------------------------------------------------------------------------

    def check(self) -> None:
        """Check what has happened since the last call. Raises Violation."""
        self.journal.follow()
        self._checks += 1
        for text in stale_digests(self.journal.replayed) if self._checks % RARE == 0 else ():
            self.violations.add("I3", text)
        self.violations.check()

    def check_answers(self, bound_s: float, uids: Collection[str], *, since_s: float = 0) -> None:
        """I8: each of these proxies (by uid) was placed or got a reason within ``bound_s`` seconds
        of its creation, or of ``since_s``. Raises Violation.
        """
        check_answers(
            self.violations, self.history, self.logged, uids, bound_s=bound_s, since_s=since_s
        )
        self.violations.check()

    def check_end(self) -> None:
        """Check what must be true when all faults have ended and nothing changes any more. Call it
        last: it replays the log to its end. Raises Violation.
        """
        self.check()
        journal, violations, state = self.journal, self.violations, self.journal.replayed
        if journal.damaged:
            return  # the simulation checks that the loss is reported
        journal.check_kept()
        journal.observe_to(state, journal.last(Stream.OBSERVATIONS))
        self._check_snapshots()
        for text in digest_defects(state):
            violations.add("I3", text)
        waiting = WaitingReasons(self.history, self._capacity, self.logged, self._keys, state)
        FinalState(self.history, self.logged, self._capacity, waiting).check(violations)
        clusters, forged = self.history.nodes, journal.forged()
        check_inventory(violations, self._capacity, state, clusters, forged)
        check_known(violations, state, clusters, forged)
        violations.check()

    def forged(self) -> list[str]:
        """Clusters with a forged resync that was never completed: pods that could run there
        wait.
        """
        forged, members = self.journal.forged(), self.journal.replayed.membership.members
        return [
            name
            for name, member in members.items()
            if any(
                channel.resync in forged and channel.completed < channel.resync
                for channel in member.channels.values()
            )
        ]

    def _check_snapshots(self) -> None:
        """I3: a snapshot and the rest of the log give the same state as the whole log."""
        snapshots: dict[str, Callable[[], State]] = {}
        if self.journal.dumped:
            snapshots["a dump"] = partial(restore, self.journal.dumped)
        for number, (process, data) in enumerate(self._saved):
            snapshots[f"snapshot {number} of {process}"] = partial(_unpacked, data)
        for what, load in snapshots.items():
            try:
                state = load()
                self.journal.end_of(state)
            except (BadSnapshot, LogLost) as error:
                self.violations.add("I3", f"{what} cannot be folded on: {error}")
                continue
            for text in differences(self.journal.replayed, state):
                self.violations.add("I3", f"the replay differs from {what}, folded on: {text}")


def _unpacked(data: bytes) -> State:
    return unpack(data)[1]
