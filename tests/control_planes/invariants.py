"""Checks the numbered invariants on a whole log, and on all pods that a test recorded.

`check_log` folds both streams in the order of history, and checks each cycle in the state in
which it was decided. `check_pods` compares the pods of the API servers with the log. Each
assertion names its invariant and the object that breaks it.
"""

import contextlib
from collections import defaultdict

from mcs.events.decisions import (
    PlacementWithdrawn,
    ProxyEvicted,
    ProxyReleased,
    SchedulerClaimed,
)
from mcs.log.merged_streams import MergedStreams
from mcs.log.positions import StreamPositions
from mcs.projections.state import State
from tests.control_planes.replayed_log import StrictChecker


class LogAudit(StrictChecker):
    """A listener that checks each decision with the simulator's rules, and records it.

    Attributes:
        state: The state that the listener was added to.
        ordered: The decisions that allow a deletion, by proxy uid (for the proxy) and by placement
            id (for its delegate).
        terms: The number of schedulers that became active.
    """

    def __init__(self):
        super().__init__()
        self.state = None
        self.ordered = {}
        self.terms = 0

    @property
    def placements(self):
        """The proxy uid of each placement ever decided."""
        return {id: placed.uid for id, placed in self.reference_state.placed.items()}

    def on_attach(self, state):
        self.state = state

    def after_decision(self, state, message):
        super().after_decision(state, message)
        for event in message.frame.events:
            self._note(event)

    def _note(self, event):
        match event:
            case PlacementWithdrawn() | ProxyReleased() | ProxyEvicted():
                for key in (event.uid, event.placement):
                    self.ordered.setdefault(key, []).append(type(event).__name__)
            case SchedulerClaimed():
                self.terms += 1
            case _:
                pass


async def check_log(federation, *, skipped=0):
    """Fold and check the whole log, and return its `LogAudit`.

    `skipped` is the number of bad frames that the test has stored, or None to allow any number.
    """
    audit = LogAudit()
    async with _history(federation, audit) as (log, history):
        ends = await StreamPositions.from_log(log)
        while history.state.decided.sequence < ends.decisions:
            await history.fold_next_decisions(timeout_s=1.0)
        await history.fold_observations_up_to(ends.observations)
    state = history.state
    assert audit.cycles, "no cycle was derived again: the check of I4 is empty"
    found = sum(each.count for each in state.skipped.values())
    assert skipped in {found, None}, f"I6: skipped frames {state.skipped}"
    assert not state.membership.list_broken_channels(), (
        f"I6: gaps in {state.membership.list_broken_channels()}"
    )
    return audit


def check_pods(recorder, audit, *, namespace, deleted=()):
    """Compare the recorded pods with the log (I1 and I7).

    `deleted` holds the uids of the proxies that the test itself deleted.
    """
    proxies = {record.uid: record for record in recorder.proxies(namespace)}
    delegates = [each for each in recorder.delegates() if each.proxy_uid in proxies]
    by_placement, could_run = {}, {}
    for delegate in delegates:
        if delegate.node:
            could_run.setdefault(delegate.proxy_uid, []).append(delegate)
        # A pod without an attempt was created while mcs was unavailable, so it is local.
        if delegate.attempt:
            by_placement.setdefault(delegate.placement, []).append(delegate)
            assert delegate.placement in audit.placements, f"I7: nobody placed {delegate}"
    for placement, records in by_placement.items():
        assert len(records) == 1, f"I1: {placement} was created {len(records)} times"
    for uid, records in could_run.items():
        # A placement is retried only before its delegate has started, which here means before it
        # has a node.
        names = [str(record) for record in records]
        assert len(records) == 1, f"I1: {proxies[uid]} could run more than once: {names}"
    for delegate in delegates:
        if delegate.uid not in proxies and (delegate.deleting or delegate.gone):
            assert delegate.placement in audit.ordered, f"I7: {delegate} deleted without a decision"
    for uid, proxy in proxies.items():
        if proxy.deleting or proxy.gone:
            known = uid in deleted or uid in audit.ordered
            assert known, f"I7: {proxy} deleted, and nobody asked for it"
        if proxy.phase == "Running":
            # If its API server was down, the recorder may have seen only its end.
            running = [each for each in could_run.get(uid, ()) if {*each.phases} - {"Pending"}]
            assert running, f"I2: {proxy} says Running, and nothing ran"
    for record in (*proxies.values(), *delegates):
        assert not record.restarts, f"I7: {record} was restarted"


def unfinished(recorder, namespace):
    """Describe the proxies for which I2 does not hold yet; empty once everything has settled.

    A proxy has ended, or is gone, or runs together with its delegate. A delegate is gone once its
    proxy is.
    """
    problems = []
    proxies = {record.uid: record for record in recorder.proxies(namespace)}
    # Index the delegates by proxy uid, because an hour's run has thousands of pods.
    present = defaultdict(list)
    for each in recorder.delegates():
        if not each.gone:
            present[each.proxy_uid].append(each)
    for uid, proxy in proxies.items():
        delegates = present[uid]
        running = [each for each in delegates if each.phase == "Running" and not each.deleting]
        if proxy.gone:
            problems += [f"I2: {each} outlives its proxy" for each in delegates]
        elif proxy.deleting:
            problems.append(f"I2: {proxy} is still being deleted")
        elif not proxy.ended and not (proxy.phase == "Running" and len(running) == 1):
            shown = [f"{each} {each.phase}" for each in delegates]
            problems.append(f"I2: {proxy} is {proxy.phase}, with {shown}")
    return problems


@contextlib.asynccontextmanager
async def _history(federation, audit):
    log = await federation.connect("invariants")
    history = MergedStreams(log, State(audit))
    try:
        await history.open()
        yield log, history
    finally:
        await history.close()
        await log.close()
