"""``mcs why --json``: the same explanation as data."""

import json

import msgspec

from mcs.query.why.why_json import explanation_to_json
from tests.log_builder import World, node, proxy
from tests.query.why.worlds import busy
from tests.support.explanations import behind, explanation_of


def data(world, uid):
    explanation = explanation_of(world, uid)
    return json.loads(
        msgspec.json.encode(explanation_to_json(explanation, behind(world, explanation)))
    )


def test_mcs_why_json_for_a_placed_pod_has_the_verdicts_at_the_time_of_placement():
    found = data(busy(), "u3")

    assert (found["cluster"], found["namespace"], found["name"]) == ("c1", "default", "pod-u3")
    assert (found["decision"], found["observation"]) == (4, 15)
    decided = found["decided"]
    assert (decided["stream"], decided["sequence"], decided["based_on"]) == ("DECISIONS", 4, 15)
    c1, c2 = decided["verdicts"]
    assert (c1["verdict"], c1["score"], c1["chosen"], c1["tie"]) == (
        {"verdict": "fits"},
        1,
        True,
        ["c2"],
    )
    assert [each["sequence"] for each in c1["behind"]] == [3, 3, 14]
    assert [(each["name"], each["decision"]) for each in c2["bookings"]] == [("pod-u2", 3)]
    assert found["verdicts"] == []


def test_mcs_why_json_for_a_waiting_pod_has_verdicts_for_the_current_state():
    world = World()
    world.join("c1", node("n1", cpu=100))
    world.proxies("c1", proxy("u1"))

    found = data(world, "u1")

    assert found["decided"] is None
    assert found["standing"] == "it waits to be placed"
    (row,) = found["verdicts"]
    assert row["verdict"] == {"verdict": "insufficient", "resource": "cpu", "exceeds_nodes": True}
    assert row["text"].endswith("requests 200m cpu, the only eligible node (n1) has 100m in total")
    assert [each["text"] for each in row["behind"]] == ["node n1 has 100m cpu, 16Gi memory, ready"]
