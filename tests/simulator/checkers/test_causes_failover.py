"""The out-of-service taint justifies a release only if the target is lost."""

import itertools
from types import SimpleNamespace

import pytest

from mcs.events.decisions import ClusterLost, ProxyReleased, TerminationCause
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ProxyDeleting, VirtualNodeObserved
from simulator.checkers.causes import CauseChecker

POD = {"uid": "u", "namespace": "n", "name": "a"}


@pytest.mark.parametrize(("is_tainted", "is_lost"), [*itertools.product((False, True), repeat=2)])
def test_the_release_of_a_live_placement_needs_a_taint_and_a_lost_target(is_tainted, is_lost):
    found = []
    checker = CauseChecker(SimpleNamespace(add=lambda invariant, _: found.append(invariant)))
    events = ProxyDeleting(**POD), VirtualNodeObserved(target="c2", out_of_service=is_tainted)
    checker.observe(ObservationFrame(cluster="c1", channel="proxy", events=events), 1, 0)
    checker.decide(1, [ClusterLost(cluster="c2")] * is_lost, {}, 0)
    release = ProxyReleased(
        **POD, source="c1", target="c2", placement="u.1", reason=TerminationCause.OPERATOR
    )

    checker.decide(2, [release], {"u": "u.1"}, 0)

    assert found == ([] if is_tainted and is_lost else ["I7"])
