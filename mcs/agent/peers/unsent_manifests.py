"""Proves that a target cannot have started a pod, because it never received the pod's manifest.

With this proof, a pod can leave a target that does not respond:

1. The source reports that the target is overdue in requesting the manifest.
2. The scheduler withdraws the placement. No agent that has read the withdrawal sends the manifest.
3. The source reads the withdrawal, and confirms that it has still not sent the manifest.
4. The scheduler revokes the placement, and places the pod again.

A leader knows only what it has sent itself, so it reports only the placements that were decided
during its epoch. If a successor joins before step 3, the scheduler ignores the confirmation. A
successor that joins later reads the withdrawal before it answers any request.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mcs.agent.context import AgentContext
from mcs.events import Decision, Observation
from mcs.events.decisions import PodPlaced
from mcs.events.features import get_features
from mcs.events.observations import UnsentManifest
from mcs.ports import StoredMessage
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement

OVERDUE_AFTER_S: Final = 10.0
"""How long a target with a pending placement may request no manifests before it is overdue."""
CHECK_INTERVAL_S: Final = 2.0


class UnsentManifestTracker:
    """The source's record of the placements whose manifest no agent has sent.

    Args:
        context: The context of the agent.
        ledger: The placements of this source. Call `on_event` after each event that it folds.
        is_caught_up: Returns whether the ledger has all decisions from before this epoch.
        changed: Called with the uid of a pod whose lost target has received the manifest after all.
    """

    def __init__(
        self,
        context: AgentContext,
        ledger: Ledger,
        is_caught_up: Callable[[], bool],
        changed: Callable[[str], None],
    ) -> None:
        assert context.observer.proxies is not None, "only a source has proxies"
        self._context = context
        self._reporter = context.observer.proxies
        self._ledger = ledger
        self._is_caught_up = is_caught_up
        self._changed = changed
        # The unsent placement of each pod, with the monotonic time at which it was read.
        self._unsent: dict[str, tuple[Placement, float]] = {}
        # The pod UID and the target of each manifest that was sent. The key is not a placement,
        # because requests do not name a placement. A target may thus use the manifest for a newer
        # placement that this agent has not read yet.
        self._sent: set[tuple[str, str]] = set()
        self._last_request_s: dict[str, float] = {}

    async def run(self) -> None:
        """Report the overdue placements until cancelled."""
        while True:
            await self._context.clock.sleep(CHECK_INTERVAL_S)
            self._sent = {each for each in self._sent if self._is_unbound(each[0])}
            for uid in list(self._unsent):
                self._report(uid)

    def on_event(
        self, _stored: StoredMessage, event: Decision | Observation, placement: Placement | None
    ) -> None:
        """Track a new remote placement, or update the report after a change of a placement."""
        if placement is None:
            return
        uid, target = placement.uid, placement.target
        if isinstance(event, PodPlaced) and target != self._context.name:
            is_known = self._is_caught_up() and self._is_unbound(uid)
            if is_known and (uid, target) not in self._sent:
                self._unsent[uid] = placement, self._context.clock.monotonic()
        elif uid in self._unsent:
            self._report(uid)

    def can_be_revoked(self, uid: str) -> bool:
        """Return whether a placement can be ended without a response from its target."""
        return uid in self._unsent and get_features(self._context.cluster_status.schema).failover

    def admit_request(self, placement: Placement, *, may_send: bool) -> bool:
        """Return whether to send a requested manifest. If so, record the manifest as sent.

        `may_send` is false if the source's own scheduler could still bind the pod.
        """
        uid, target, context = placement.uid, placement.target, self._context
        self._last_request_s[target] = context.clock.monotonic()
        is_current = self._is_caught_up() and context.is_leader()
        if not (may_send and is_current and placement.should_delegate_run):
            return False
        # The request may belong to an earlier, revoked placement in the same target. Send nothing
        # until the target has reported the end of that placement.
        if any(
            each.is_revoked and each.target == target and not each.stage.is_final
            for each in self._ledger.list_attempts(uid)
        ):
            return False
        self._sent.add((uid, target))
        if self._unsent.pop(uid, None):
            self._reporter.set_unsent_manifest(uid, None)
            if target in context.cluster_status.lost:
                self._changed(uid)
        return True

    def _is_unbound(self, uid: str) -> bool:
        pod = self._context.pods.proxies.get(uid)
        return pod is not None and not pod.spec.node_name

    def _report(self, uid: str) -> None:
        placement, since_s = self._unsent[uid]
        # A target that requests other manifests is only busy, for example with a burst of pods.
        since_s = max(since_s, self._last_request_s.get(placement.target, since_s))
        unsent = None
        if not placement.live or placement.seen or uid not in self._context.pods.proxies:
            del self._unsent[uid]
        elif self._context.clock.monotonic() >= since_s + OVERDUE_AFTER_S:
            is_final = not placement.should_delegate_run
            unsent = UnsentManifest(placement=placement.id, is_final=is_final)
        self._reporter.set_unsent_manifest(uid, unsent)
