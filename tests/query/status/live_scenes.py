"""Example content for the live view."""

from mcs.query.listings.node_capacity import NodeGroupCpuUsage
from mcs.query.status.live_scene import ClusterPanel, LivePodRow, LiveViewContent
from mcs.text.styled_text import build_text


def scene(clusters=2, nodes=3, pairs=5, **more):
    def gauge(number):
        usage = {"others": 250, "used": {"c1": 500}, "reserved": 250, "free": 250}
        return NodeGroupCpuUsage(node=f"n{number}", whole=1000, pods=2, **usage)

    places = [
        ClusterPanel(
            cluster=f"c{number}", gauges=tuple(gauge(each) for each in range(1, nodes + 1))
        )
        for number in range(1, clusters + 1)
    ]
    each = LivePodRow(proxy="p", shows="Running", target="c1", node="n1", delegate="Running")
    return LiveViewContent(
        title=build_text("the title"),
        heading=build_text("the heading"),
        places=tuple(places),
        pairs=tuple([each] * pairs),
        tail=tuple(build_text(f"event {number}") for number in range(100)),
        tail_title="events: 100",
        **more,
    )
