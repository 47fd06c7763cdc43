"""Listeners can be combined, and they leave the state as the log defines it."""

import pytest

from mcs.events.observations import OperatorAction
from mcs.planning.forecast_review import ForecastAccuracyTracker
from mcs.planning.what_if.recorder import WhatIfRecorder
from mcs.projections.membership import FrameAdmission
from mcs.projections.runs import RunTracker
from mcs.projections.serialization import serialize_state
from mcs.projections.state import Listener, State
from mcs.projections.usage_meter import UsageMeter
from mcs.scheduler.rehearsal import PolicyRehearsal
from tests.log_builder import World, node, proxy
from tests.planning.histories import generate_busy_log
from tests.random_histories import fold_tail

# For each kind of listener: a function that creates it, and one that returns its result.
KINDS = (
    (UsageMeter, lambda meter, state: meter.get_totals(state.now_ns // 1_000_000)),
    (RunTracker, lambda runs, _: runs.ended),
    (lambda: PolicyRehearsal("binpack"), lambda rehearsal, _: rehearsal.choices),
    (
        lambda: WhatIfRecorder(0),
        lambda recorder, state: recorder.build_recording(state.now_ns // 1_000_000),
    ),
    (lambda: ForecastAccuracyTracker(600), lambda reviewer, state: reviewer.collect_reviews(state)),
)


def fold_with(kinds, world):
    """Fold a log with these kinds of listeners, and return the state and their results."""
    listeners = [create() for create, _ in kinds]
    state = fold_tail(State(*listeners), world)
    return state, [read(each, state) for each, (_, read) in zip(listeners, kinds, strict=True)]


@pytest.mark.parametrize("kinds", [KINDS, KINDS[::-1]], ids=["in order", "reversed"])
def test_a_fold_listener_gives_the_same_result_with_and_without_other_listeners(kinds):
    world = generate_busy_log(1, pods=60)
    alone = [fold_with([kind], world)[1][0] for kind in kinds]

    state, combined = fold_with(kinds, world)

    assert all(alone)
    assert combined == alone
    assert serialize_state(state) == serialize_state(fold_tail(State(), world))


class CallLog(Listener):
    """A listener that records its calls, each with what the state contains at that time."""

    def __init__(self):
        self.calls = []

    def before_observation(self, state, message):
        self.calls.append(("before observation", len(state.backlog.proxies)))

    def after_observation(self, state, message, admission):
        self.calls.append(("after observation", len(state.backlog.proxies), admission))

    def before_decision(self, state, message):
        self.calls.append(("before decision", len(state.ledger.placements)))

    def after_decision(self, state, message):
        self.calls.append(("after decision", len(state.ledger.placements)))


def test_a_listener_is_called_before_and_after_each_frame():
    world, listener = World(), CallLog()
    world.join("c1", node("n1"))
    state = fold_tail(State(), world)
    state.add_listener(listener)
    world.proxies("c1", proxy("u1"))
    world.cycle()
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")

    fold_tail(state, world)

    assert listener.calls == [
        ("before observation", 0),
        ("after observation", 1, FrameAdmission.ACCEPTED),
        ("before decision", 0),
        ("after decision", 1),
        ("before observation", 1),
        ("after observation", 1, None),
    ]
