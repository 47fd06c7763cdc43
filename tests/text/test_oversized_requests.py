"""Reasons name first what no node of a cluster could ever provide, in older logs too."""

import json

import pytest
from click.testing import CliRunner

from mcs.cli import mcs_group
from mcs.events.constraints import Constraints
from mcs.events.frames import SCHEMA
from mcs.query.status.web_view import build_web_view
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order
from mcs.text.styled_text import to_plain_text
from tests.log_builder import GIB, World, node, pod, proxy
from tests.support.older_export import OLDER_EXPORT

GPU = "nvidia.com/gpu"


def build_world(schema, *nodes, **fields):
    """Return a world whose only node with a pod, `n1`, has too little free CPU for the pod `u1`."""
    world = World()
    world.state.schema = schema
    world.join("c1", *nodes, pod("busy", "n1", 900))
    world.proxies("c1", proxy("u1", **fields))
    return world


@pytest.mark.parametrize("schema", [8, SCHEMA])
@pytest.mark.parametrize(
    ("nodes", "fields", "text"),
    [
        ([node()], {"requests": {"cpu": 500, GPU: 1}}, "no node has any nvidia.com/gpu"),
        (
            [node(labels={"a": "b"}), node("n2", more={GPU: 8})],
            {"requests": {"cpu": 500, GPU: 1}, "constraints": Constraints(selector={"a": "b"})},
            "no eligible node has any nvidia.com/gpu",
        ),
        (
            [node(more={GPU: 2}), node("n2", more={GPU: 4})],
            {"requests": {"cpu": 500, GPU: 8}},
            (
                "no node is large enough: requests 8 nvidia.com/gpu, the largest of 2 nodes (n2) "
                "has 4 in total"
            ),
        ),
        (
            [node()],
            {"requests": {"cpu": 500, "memory": 20 * GIB}},
            (
                "no node is large enough: requests 20Gi memory, the only eligible node (n1) "
                "has 16Gi in total"
            ),
        ),
        (
            [node(more={GPU: 8}), node("n2", cpu=4000)],
            {"requests": {"cpu": 2000, GPU: 1}},
            ", and the nodes with that much lack another resource",
        ),
    ],
)
def test_a_lasting_shortage_is_named_before_a_temporary_shortage(schema, nodes, fields, text):
    (row,) = explain_verdicts_in_queue_order(build_world(schema, *nodes, **fields).state, "u1")

    # In an older log, only the sentence is corrected. The verdict stays the scheduler's own.
    assert row.verdict.exceeds_nodes == (schema == SCHEMA)
    assert to_plain_text(row.words).endswith(text)


def test_the_web_ui_corrects_the_stored_reason_of_an_older_scheduler():
    world = build_world(8, node(), requests={"cpu": 500, GPU: 1})
    (deferred,) = world.cycle()
    (row,) = build_web_view(world.state, world.now_ns).waiting

    assert deferred.reasons["c1"].resource == "cpu"
    assert row.reason == "not enough nvidia.com/gpu on any one node, even if the node were empty"


def test_a_cluster_without_gpus_does_not_lack_memory_in_an_older_export():
    def run(*words):
        result = CliRunner().invoke(mcs_group, [*words, "--json", "--log", str(OLDER_EXPORT)])
        return json.loads(result.stdout)

    waiting = next(each for each in run("status")["waiting"] if GPU in each["requests"])
    (why,) = run("why", f"{waiting['namespace']}/{waiting['name']}")

    assert waiting["reasons"]["eks-us-east-1"] == "no node has any nvidia.com/gpu"
    assert why["verdicts"][0]["text"] == "no node has any nvidia.com/gpu"
    recorded = {"verdict": "insufficient", "resource": "memory"}
    assert waiting["verdicts"]["eks-us-east-1"] == why["verdicts"][0]["verdict"] == recorded
