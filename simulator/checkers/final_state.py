"""Checks for the end of a run, when all faults are over and nothing changes any more.

- I2: Every proxy has finished like its delegate, is gone, or waits for a reason that is still true.
  No delegate outlives its proxy or uses a volume claim of another cluster.
- I5: The nodes and requests in the log match those in the clusters.
- I8: Every proxy is placed, or gets a reason for waiting, before a deadline.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from mcs.events.subjects import CAPACITY, PROXY
from mcs.projections.state import State
from mcs.quantities import Resources
from mcs.testing.storage.objects import get_claim_names
from simulator.checkers.free_capacity import FreeCapacity, get_exit_codes
from simulator.checkers.logged_decisions import LoggedDecisions
from simulator.checkers.object_history import ENDED, ObjectHistory, TrackedPod
from simulator.checkers.reference_state import ReferenceState
from simulator.checkers.violations import Violations
from simulator.checkers.waiting_reasons import WaitingReasonChecker

BOUND_ELSEWHERE = "BoundElsewhere"


class FinalStateChecker:
    """A checker for the state of all proxies and delegates at the end of a run."""

    def __init__(
        self,
        history: ObjectHistory,
        logged: LoggedDecisions,
        capacity: FreeCapacity,
        waiting: WaitingReasonChecker,
    ) -> None:
        self._history, self._logged = history, logged
        self._capacity, self._waiting = capacity, waiting

    def check(self, violations: Violations) -> None:
        """Report every unfinished proxy and every orphaned delegate as a violation of I2."""
        for proxy in self._history.proxies.values():
            for problem in self._find_problems(proxy) if not proxy.gone else ():
                violations.add("I2", f"proxy {proxy} {problem}")
        for delegates in self._history.delegates.values():
            for delegate in delegates:
                if delegate.cluster != delegate.source and any(
                    not name.startswith(f"mcs-{delegate.source}-")
                    for name in get_claim_names(delegate.manifest).values()
                ):
                    violations.add("I2", f"delegate {delegate} uses the claim of another cluster")
                source_exists = delegate.source in self._history.nodes
                if (
                    not delegate.gone
                    and source_exists
                    and not delegate.local
                    and delegate.source not in self._logged.removed
                ):
                    owner = self._history.proxies.get(delegate.proxy_uid)
                    if owner is None or owner.gone:
                        violations.add("I2", f"delegate {delegate} outlives its proxy")

    def _find_problems(self, proxy: TrackedPod) -> Iterator[str]:
        delegates = self._history.delegates.get(proxy.uid, [])
        running = [each for each in delegates if each.could_run]
        if proxy.deleting:
            finalizers = proxy.manifest["metadata"].get("finalizers")
            yield f"is still being deleted, with finalizers {finalizers}"
        elif proxy.ended:
            # A pod that its source bound while it waited can end before it gets a placement.
            if not (proxy.waits_locally and proxy.on_real_node):
                yield from self._compare_result(proxy)
            for delegate in running:
                yield f"has ended, and its delegate {delegate} could run ({delegate.phase})"
        elif not proxy.node and proxy.local:
            conditions = (proxy.manifest.get("status") or {}).get("conditions") or ()
            if not any(each.get("reason") == "Unschedulable" for each in conditions):
                yield "is a local pod without a node, but is not marked Unschedulable"
        elif not proxy.node:
            yield from self._waiting.find_problems(proxy)
        else:
            shown = [f"{each} {each.phase}" for each in delegates]
            yield f"has not ended: it is {proxy.phase} on {proxy.node}, with {shown}"

    def _compare_result(self, proxy: TrackedPod) -> Iterator[str]:
        """Yield the differences between a finished proxy and the result of its last delegate."""
        placements = self._logged.list_placements(proxy.uid)
        ends = [self._logged.ends.get(each.placement, "") for each in placements]
        reason = (proxy.manifest.get("status") or {}).get("reason", "")
        if reason == BOUND_ELSEWHERE or (
            placements and placements[-1].placement in self._logged.late
        ):
            return
        if not placements or placements[-1].placement not in self._logged.ends:
            if proxy.uid not in self._logged.released:
                yield f"is {proxy.phase}, but its delegate's end was never reported"
            return
        if ends[-1] in ENDED and ends[-1] != proxy.phase:
            yield f"is {proxy.phase}, but {placements[-1].placement} was reported as {ends[-1]}"
        for delegate in self._history.delegates.get(proxy.uid, []):
            if self._logged.was_never_reported(delegate):
                # The proxy's result comes from a delegate that replaced this one (seed 56130).
                continue
            if delegate.placement == placements[-1].placement and ends[-1] == proxy.phase:
                shown_codes, real_codes = get_exit_codes(proxy), get_exit_codes(delegate)
                if delegate.phase == proxy.phase and shown_codes != real_codes:
                    yield f"shows exit codes {shown_codes}; its delegate ended with {real_codes}"


def check_inventory(
    violations: Violations,
    capacity: FreeCapacity,
    state: State,
    clusters: Collection[str],
    forged: Collection[int] = (),
    *,
    plain_state: ReferenceState,
) -> None:
    """Check that the scheduler's inventory and the reference state match the clusters (I5).

    `forged` holds the sequences of forged resyncs. A cluster whose last capacity resync is forged
    is skipped, because its agent's later frames are not accepted (seed 2862).
    """
    for name, member in sorted(state.membership.members.items()):
        if name not in clusters or member.removed or member.left or member.lost:
            continue
        if CAPACITY in member.channels and member.channels[CAPACITY].resync in forged:
            continue
        real = {
            node: capacity.get_allocatable(manifest)
            for node, manifest in capacity.list_real_nodes(name).items()
        }
        observed = state.inventory.nodes.get(name, {})
        projected = {node: known.allocatable for node, known in observed.items()}
        plain = {
            place[1]: node.allocatable
            for place, (node, _) in plain_state.nodes.items()
            if place[0] == name
        }
        for whose, nodes in (("the scheduler", projected), ("the log", plain)):
            for node in sorted({*nodes, *real}):
                if nodes.get(node) != real.get(node):
                    text = f"{whose} has node {name}/{node} with {nodes.get(node)}"
                    violations.add("I5", f"{text}; the cluster, with {real.get(node)}")
        used = capacity.sum_requests(name)
        for node in sorted({*used, *real, *observed}):
            taken = _drop_zeros(used.get(node, {}))
            for whose, load in (
                ("the scheduler", state.inventory.get_used(name, node)),
                ("the log", plain_state.used((name, node))),
            ):
                if _drop_zeros(load) != taken:
                    text = f"{whose} has {_drop_zeros(load)} of {name}/{node} as used"
                    violations.add("I5", f"{text}; its pods use {taken}")


def check_resyncs_complete(
    violations: Violations, state: State, clusters: Collection[str], forged: Collection[int] = ()
) -> None:
    """Check that the last resync of each channel is complete, or pods would wait forever (I2).

    `forged` holds the sequences of resyncs that another member began in a cluster's name. These may
    stay incomplete, because NATS permissions prevent them, and the fold does not (seed 1370).
    """
    for name, member in sorted(state.membership.members.items()):
        if name not in clusters or member.removed or member.left:
            continue
        for channel, known in sorted(member.channels.items()):
            if known.resync in forged:
                continue
            endless = known.completed < known.resync and channel in {CAPACITY, PROXY}
            if known.broken or endless:
                what = "has a gap" if known.broken else f"has not ended since {known.resync}"
                violations.add("I2", f"the resync of {name}/{channel} {what}, and is not repaired")


def check_decision_latency(
    violations: Violations,
    history: ObjectHistory,
    logged: LoggedDecisions,
    uids: Collection[str],
    *,
    bound_s: float,
    since_s: float,
) -> None:
    """Check that each proxy was placed or got a reason for waiting within `bound_s` (I8).

    The time counts from the proxy's creation, or from `since_s` if that is later.
    """
    for uid in sorted(uids):
        proxy = history.proxies[uid]
        begun_s = max(proxy.seen_s, since_s)
        answered_s = logged.answered_s.get(uid, violations.now_s())
        if answered_s - begun_s > bound_s:
            known = "got a decision" if uid in logged.answered_s else "has no decision"
            text = f"proxy {proxy} {known} after {answered_s - begun_s:.1f} s"
            violations.add("I8", f"{text}; the bound is {bound_s:g} s")


def _drop_zeros(amounts: Resources) -> Resources:
    return {name: amounts[name] for name in sorted(amounts) if amounts[name]}
