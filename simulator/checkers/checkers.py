"""The facade that connects all checkers of a run to the broker and the API servers."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial

from mcs.errors import BadSnapshot, LogLost
from mcs.log.snapshot_format import decode_snapshot
from mcs.names import Keys
from mcs.ports import Stream
from mcs.projections.serialization import deserialize_state
from mcs.projections.state import State
from mcs.quantities import Resources
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.api_server.registry import Request
from mcs.testing.event_log import MemoryBroker
from simulator.checkers.copies import SecretCopyChecker
from simulator.checkers.final_state import (
    FinalStateChecker,
    check_decision_latency,
    check_inventory,
    check_resyncs_complete,
)
from simulator.checkers.free_capacity import FreeCapacity
from simulator.checkers.journal import Journal
from simulator.checkers.logged_bugs import LoggedBugChecker
from simulator.checkers.logged_decisions import LoggedDecisions
from simulator.checkers.object_history import ObjectHistory
from simulator.checkers.permissions import PermissionChecker, SecretScanner
from simulator.checkers.reference_fleet import ReferenceFleet
from simulator.checkers.reservations import check_binding
from simulator.checkers.scale_ups import ScaleUpChecker
from simulator.checkers.state_diff import (
    copy_state,
    find_differences,
    find_digest_defects,
    find_stale_digests,
)
from simulator.checkers.transitions import TransitionChecker
from simulator.checkers.violations import Violations
from simulator.checkers.waiting_reasons import WaitingReasonChecker
from simulator.checkers.writes import WriteChecker

SNAPSHOTS_TO_VERIFY = 3
"""Number of most recent snapshots that are verified at the end of a run."""

CHECKS_PER_DIGEST_CHECK = 4
"""Number of checks between two recomputations of the state's digests, which are expensive."""


class Checkers:
    """All invariant checkers of one run, which observe the broker and the API servers.

    Call `close` at the end of the run. The checkers derive the role of a process from its name,
    which
    must start with `scheduler` or have the form `agent-<cluster>-<number>`.

    `secrets` maps each marker string that must not leak to the only resource whose objects may
    contain
    it (I10).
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
        self.write_listeners: list[Callable[[str, Request], None]] = []
        self._keys = keys
        self._snapshots: list[tuple[str, bytes]] = []
        self._checks = 0
        self._capacity = FreeCapacity(self.history)
        self._writes = WriteChecker(self.history, self.logged, keys, self.violations)
        self.transitions = TransitionChecker(keys, self.violations)
        self.history.pod_listeners.append(self.transitions.on_pod_change)
        self.scale_ups = ScaleUpChecker(self.history, self.logged, self.violations)
        self.copies = SecretCopyChecker(clusters, self.history, keys, self.violations)
        self._permissions = PermissionChecker(self.violations)
        self._scanner = SecretScanner(secrets or {}, self.violations)
        self._bugs = LoggedBugChecker(self.violations)
        listeners = (
            *(self._scanner.on_message, self._permissions.on_message),
            *(self.logged.on_message, self.scale_ups.on_message),
        )
        self.journal.listeners.extend(listeners)
        self.history.pod_listeners.append(self._writes.on_pod_change)
        self.history.pod_listeners.append(self.scale_ups.on_pod_change)
        self.history.pod_listeners.append(
            lambda _change, pod, _before: check_binding(self.violations, self.logged, pod)
        )
        self.history.write_listeners.append(self._scanner.on_object_write)
        self.journal.begin()
        self.history.start()

    @property
    def pods(self) -> int:
        """The number of proxies that have been created during the run."""
        return len(self.history.proxies)

    def close(self) -> None:
        """Detach from the `mcs` logger, which all runs in this Python process share."""
        self._scanner.close()
        self._bugs.close()

    # -- called by the World -------------------------------------------------------------------

    def enable_placement_checks(self, limits: Mapping[str, Resources]) -> None:
        """Check I14 and I15 too. `limits` maps each target to its resource limits per source."""
        replay = self.journal.checker
        replay.fleet = ReferenceFleet(
            replay.reference_state, replay.causes, replay.reservations.held, limits
        )

    def on_object_write(self, process: str, cluster: str, request: Request) -> None:
        """Check a write by a process that an API server has just executed.

        Call this before anything else changes, because the checks depend on the current state.
        """
        self._writes.check_write(process, cluster, request)
        self.transitions.check_write(process, cluster, request)
        self.copies.check_write(process, cluster, request)
        for listener in self.write_listeners:
            listener(cluster, request)

    def read(self, process: str, subject: str) -> None:
        """Check that a process may read a subject or send a request on it (I9)."""
        self._permissions.check_read(process, subject)

    def acknowledged(
        self, process: str, stream: Stream, sequence: int, messages: Sequence[tuple[str, bytes]]
    ) -> None:
        """Check that an acknowledged append was permitted and is stored (I6, I9).

        `sequence` is the sequence number of the last message of the append.
        """
        self._permissions.check_append(process, messages)
        self.journal.check_acknowledged(process, stream, sequence, messages)

    def on_append_after_loss(self, process: str, stream: Stream, sequence: int) -> None:
        """Record a violation for an append by a process that knows of lost messages (I6)."""
        text = f"{process} appended {stream} {sequence} after the log had lost messages it knew"
        self.violations.add("I6", text)

    def record_snapshot(self, process: str, data: bytes) -> None:
        """Remember a scheduler's snapshot, so that `check_end` can verify the most recent ones."""
        self._snapshots = [*self._snapshots[1 - SNAPSHOTS_TO_VERIFY :], (process, data)]

    def check_output(self, process: str, text: str) -> None:
        """Check that an error message of a process contains no secret (I10)."""
        self._scanner.scan(f"the output of {process}", text)

    def compare_with_replay(self, process: str, state: State) -> None:
        """Compare the state of a running scheduler with a replay of the same log (I3).

        The comparison is skipped unless the scheduler has folded the same decisions as the replay,
        and at
        least the same observations.
        """
        journal, replayed = self.journal, self.journal.replayed
        journal.replay_cycles()
        ahead = state.observed.sequence - replayed.observed.sequence
        if journal.stopped or state.decided != replayed.decided or ahead < 0:
            return
        expected: State = replayed
        if ahead:
            # Advance a copy, because the next cycle may be based on an earlier observation.
            expected = copy_state(replayed)
            journal.fold_observations_to(expected, state.observed.sequence)
        for text in find_differences(expected, state):
            position = (
                f"after decision {state.decided.sequence}, observation {state.observed.sequence}"
            )
            self.violations.add("I3", f"{process} {position} differs from the replay: {text}")

    # -- checks --------------------------------------------------------------------------------

    def check(self) -> None:
        """Check everything that has happened since the last call.

        Raises:
            Violation: An invariant does not hold.
        """
        self.journal.replay_cycles()
        self._checks += 1
        for text in (
            find_stale_digests(self.journal.replayed)
            if self._checks % CHECKS_PER_DIGEST_CHECK == 0
            else ()
        ):
            self.violations.add("I3", text)
        self.violations.check()

    def check_answers(self, bound_s: float, uids: Collection[str], *, since_s: float = 0) -> None:
        """Check that each given proxy was placed or got a reason for waiting in time (I8).

        Args:
            bound_s: The time allowed after the creation of a proxy.
            uids: The UIDs of the proxies.
            since_s: The time from which `bound_s` counts for a proxy that was created earlier.

        Raises:
            Violation: A proxy waited too long, or an earlier violation was recorded.
        """
        check_decision_latency(
            self.violations, self.history, self.logged, uids, bound_s=bound_s, since_s=since_s
        )
        self.violations.check()

    def check_end(self) -> None:
        """Run the checks that apply after all faults have ended and the federation has settled.

        Call this method last, because it advances the replay to the end of the log.

        Raises:
            Violation: An invariant does not hold.
        """
        self.check()
        journal, violations, state = self.journal, self.violations, self.journal.replayed
        # After a loss of messages, the recovery phase checks that the loss is reported instead.
        if journal.damaged:
            return
        journal.check_messages_unchanged()
        journal.fold_observations_to(state, journal.get_last_sequence(Stream.OBSERVATIONS))
        self._check_snapshots()
        for text in find_digest_defects(state):
            violations.add("I3", text)
        waiting = WaitingReasonChecker(self.history, self._capacity, self.logged, self._keys, state)
        FinalStateChecker(self.history, self.logged, self._capacity, waiting).check(violations)
        clusters, forged = self.history.nodes, journal.find_forged_resyncs()
        plain = journal.checker.reference_state
        check_inventory(violations, self._capacity, state, clusters, forged, plain_state=plain)
        check_resyncs_complete(violations, state, clusters, forged)
        journal.checker.reservations.check_end()
        violations.check()

    def list_clusters_with_forged_resync(self) -> list[str]:
        """List the clusters with a forged resync that never completed, which can block pods."""
        forged, members = (
            self.journal.find_forged_resyncs(),
            self.journal.replayed.membership.members,
        )
        return [
            name
            for name, member in members.items()
            if any(
                channel.resync in forged and channel.completed < channel.resync
                for channel in member.channels.values()
            )
        ]

    def _check_snapshots(self) -> None:
        """Check that a snapshot plus the rest of the log equals a replay of the whole log (I3)."""
        snapshots: dict[str, Callable[[], State]] = {}
        if self.journal.dumped:
            snapshots["a dump"] = partial(deserialize_state, self.journal.dumped)
        for number, (process, data) in enumerate(self._snapshots):
            snapshots[f"snapshot {number} of {process}"] = partial(_unpack_state, data)
        for label, load in snapshots.items():
            try:
                state = load()
                self.journal.fold_to_end(state)
            except (BadSnapshot, LogLost) as error:
                self.violations.add("I3", f"cannot resume the fold from {label}: {error}")
                continue
            for text in find_differences(self.journal.replayed, state):
                self.violations.add("I3", f"the replay differs from a fold from {label}: {text}")


def _unpack_state(data: bytes) -> State:
    return decode_snapshot(data)[1]
