"""Choices and verdicts reflect the state and the reservations."""

import pytest

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.events.constraints import Constraints, NodeSelectorTerm, Preference, Requirement
from mcs.events.decisions import Fits, Insufficient, Policy
from mcs.quantities import MAX_AMOUNT
from tests.decisions.kernels import KERNELS, use
from tests.log_builder import World, excluded, node, proxy

BIG = {"cpu": 300}


def world(*events, score="most-replicas"):
    made = World(Policy(score=score))
    made.join("c1", node(cpu=600))
    made.join("c2", node(cpu=900), node("n2", cpu=900))
    made.proxies("c1", *(events or [proxy(requests=BIG)]))
    return made


def line(made):
    (found,) = made.state.backlog.queue.classes.values()
    return found


def places(choosing, pods, count):
    """Return the choices for this many pods of an equivalence class."""
    found = []
    for _ in range(count):
        found.append(choosing.choose(pods))
        if found[-1] is not None:
            choosing.book(pods, found[-1])
    return found


def test_each_pod_goes_to_the_cluster_that_fits_most_replicas_until_all_are_full():
    made = world()
    one, n1, n2 = NodeChoice("c1", "n1"), NodeChoice("c2", "n1"), NodeChoice("c2", "n2")

    found = places(Evaluator(made.state), line(made), 9)
    assert found == [n1, n2, n1, n2, one, n1, one, n2, None]


def test_the_evaluator_can_be_restricted_to_a_given_list_of_clusters():
    made = world()
    choosing = Evaluator(made.state)

    assert choosing.choose(line(made), ["c1"]) == NodeChoice("c1", "n1")
    assert choosing.choose(line(made), []) is None
    assert choosing.choose(line(made)).target == "c2"


def test_undone_reservations_free_their_capacity():
    made = world()
    choosing = Evaluator(made.state)
    before = choosing.count_fitting(line(made)).tolist()
    booked = [each for each in places(choosing, line(made), 9) if each is not None]
    assert choosing.count_fitting(line(made)).tolist() == [0, 0]
    for choice in booked:
        choosing.unbook(line(made), choice)

    assert choosing.count_fitting(line(made)).tolist() == before == [2, 6]


@pytest.mark.parametrize("score", ["most-replicas", "cheapest"])
def test_a_full_preferred_cluster_is_chosen_again_after_a_reservation_in_it_is_canceled(score):
    there = Requirement(key="zone", operator="In", values=("a",))
    preferred = (Preference(weight=100, term=NodeSelectorTerm(labels=(there,))),)
    made = world(proxy(requests=BIG, constraints=Constraints(preferred=preferred)), score=score)
    made.join("c3", node(cpu=300, labels={"zone": "a"}))
    choosing, full = Evaluator(made.state), NodeChoice("c3", "n1")
    choosing.book(line(made), full)
    assert choosing.choose(line(made)).target != "c3"
    choosing.unbook(line(made), full)

    assert choosing.choose(line(made)) == full


@pytest.mark.parametrize("kernel", KERNELS)
def test_a_preferred_node_affinity_with_the_maximum_weight_selects_the_matching_cluster(
    kernel, monkeypatch
):
    use(monkeypatch, kernel)
    there = NodeSelectorTerm(labels=(Requirement(key="zone", operator="In", values=("a",)),))
    preferred = (Preference(weight=MAX_AMOUNT, term=there),) * 2
    made = world(proxy(requests=BIG, constraints=Constraints(preferred=preferred)))
    made.join("c3", node(cpu=600, labels={"zone": "a"}))

    found = places(Evaluator(made.state), line(made), 3)
    assert [choice.target for choice in found] == ["c3", "c3", "c2"]


def test_reservations_in_a_private_evaluator_do_not_affect_other_evaluators():
    made = world()
    choosing, apart = Evaluator(made.state), Evaluator(made.state, is_private=True)
    places(choosing, line(made), 3)
    places(apart, line(made), 9)

    assert sum(choosing.count_fitting(line(made))) == 5
    assert made.state.inventory.cache is choosing.scores


def test_a_new_evaluator_does_not_see_the_reservations_of_the_previous_evaluator():
    made = world()
    places(Evaluator(made.state), line(made), 9)

    assert Evaluator(made.state).choose(line(made)) == NodeChoice("c2", "n1")


@pytest.mark.parametrize("score", ["most-replicas", "binpack", "prefer:c1"])
def test_the_chosen_cluster_has_the_best_score_among_those_where_the_pod_fits(score):
    made = world(score=score)
    choosing = Evaluator(made.state)
    ranking = choosing.score_clusters(line(made))
    assert set(ranking) == {"c1", "c2"}
    assert choosing.choose(line(made)).target == max(ranking, key=lambda n: (ranking[n], n == "c1"))
    places(choosing, line(made), 9)

    assert choosing.score_clusters(line(made)) == {}


def test_verdicts_take_reservations_into_account():
    made = world()
    choosing = Evaluator(made.state)
    assert choosing.get_verdicts(line(made)) == {"c1": Fits(), "c2": Fits()}
    places(choosing, line(made), 9)
    reasons = choosing.get_verdicts(line(made))

    assert reasons == {"c1": Insufficient(resource="cpu"), "c2": Insufficient(resource="cpu")}


def test_verdicts_reflect_changes_between_cycles():
    made = world(proxy(requests={"cpu": 5000}))
    assert Evaluator(made.state).get_verdicts(line(made))["c2"] == Insufficient(
        resource="cpu", exceeds_nodes=True
    )
    made.capacity("c2", node(cpu=9000))
    assert Evaluator(made.state).get_verdicts(line(made))["c2"] == Fits()
    made.state.membership.members["c2"].lost = True

    assert Evaluator(made.state).get_verdicts(line(made))["c2"] == excluded("cluster-lost")


def test_a_pod_pinned_to_an_unknown_cluster_gets_the_verdict_no_such_target_cluster():
    made = world(proxy(requests=BIG, pinned_to="c9"))
    reasons = Evaluator(made.state).get_verdicts(line(made))

    assert reasons["c9"] == excluded("no-such-target-cluster")
    assert reasons["c1"] == excluded("pinned-elsewhere", "c9")
    assert Evaluator(made.state).list_allowed_clusters(line(made)) == ()


def test_without_target_clusters_no_pod_is_placed():
    made = world()
    alone = World()
    alone.join("c1", roles=("source",))

    assert Evaluator(alone.state).choose(line(made)) is None
    assert Evaluator(alone.state).get_verdicts(line(made)) == {}
