"""The one-line reasons of Pending pods."""

import pytest

from mcs.events.decisions import Insufficient
from mcs.query.listings.pending import group_pending_pods, summarize_verdicts
from tests.log_builder import World, excluded, node, proxy

GPU = "nvidia.com/gpu"
BUSY, TOO_SMALL = Insufficient(resource=GPU), Insufficient(resource=GPU, exceeds_nodes=True)


@pytest.mark.parametrize(
    ("verdicts", "summary"),
    [
        ([BUSY, BUSY], f"no node has enough free {GPU}"),
        ([TOO_SMALL, BUSY, excluded("cluster-lost")], f"no node has enough free {GPU} in c2"),
        (
            [TOO_SMALL, TOO_SMALL, TOO_SMALL, excluded("cluster-lost")],
            f"needs more {GPU} than any node has in 3 clusters; c4 is lost",
        ),
        (
            [TOO_SMALL, TOO_SMALL, excluded("untolerated-taint", "{gpu}")],
            f"untolerated taint ({{gpu}}) in c3; needs more {GPU} than any node has in c1 and c2",
        ),
        ([excluded("pinned-elsewhere"), excluded("cluster-cordoned")], "c2 is cordoned"),
        ([], "no cluster has joined the federation"),
    ],
)
def test_the_summary_of_a_pending_pod_gives_the_most_relevant_reasons(verdicts, summary):
    by_cluster = {f"c{number}": each for number, each in enumerate(verdicts, 1)}

    assert summarize_verdicts(by_cluster) == summary


def test_pods_are_grouped_by_their_current_reason():
    world = World()
    world.join("c1", node(more={GPU: 1}))
    world.proxies("c1", *(proxy(f"u{number}", requests={GPU: 1}) for number in range(3)))
    assert [each.summary for each in group_pending_pods(world.state)] == ["not considered yet"]

    world.proxies("c1", proxy("u4", cpu=5000))
    world.cycle()

    assert [(each.summary, each.requests) for each in group_pending_pods(world.state)] == [
        (f"no node has enough free {GPU}", {GPU: 2}),
        ("needs more cpu than any node has", {"cpu": 5000}),
    ]
