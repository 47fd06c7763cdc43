"""`mcs status`, the web UI and the live view of `mcs replay` show the same numbers."""

import pytest

from mcs.events.observations import Phase
from mcs.quantities import CPU
from mcs.query.status.live_scene import build_cluster_panels
from mcs.query.status.model import build_status
from mcs.query.status.web_view import build_web_view
from tests.log_builder import World, delegate, node, proxy
from tests.random_histories import RandomWorld


def get_free_cpu(state):
    """Return the free CPU of the only cluster in each of the three views."""
    (row,) = build_status(state, now_s=0).clusters
    (view,) = build_web_view(state, 0).clusters
    (panel,) = build_cluster_panels(state)
    return row.free[CPU], view.free, sum(gauge.free for gauge in panel.gauges)


def test_cordoned_and_not_ready_nodes_have_no_free_cores():
    world = World()
    nodes = node("n1", cpu=4000), node("n2", cpu=4000, cordoned=True)
    world.join("c1", *nodes, node("n3", cpu=4000, ready=False))
    assert get_free_cpu(world.state) == (4000, 4000, 4000)

    world.observe("c1", "capacity", node("n2", cpu=4000))
    assert get_free_cpu(world.state) == (8000, 8000, 8000)


def test_a_delegate_that_the_kubelet_refused_does_not_count_as_running():
    world = World()
    world.join("c1", node("n1"), proxies=[proxy("u1")])
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.FAILED, started=False))

    assert world.state.ledger.placements["u1.1"].holds_capacity
    assert build_status(world.state, now_s=0).running == ()
    assert build_web_view(world.state, 0).clusters[0].pods == {}


@pytest.mark.parametrize("seed", range(5))
def test_status_web_ui_and_live_view_show_the_same_numbers_for_random_logs(seed):
    def compare(state, _):
        status, web = build_status(state, now_s=0), build_web_view(state, 0)
        rows = [row for row in status.clusters if not row.is_removed]
        for row, view, panel in zip(rows, web.clusters, build_cluster_panels(state), strict=True):
            assert row.name == view.name == panel.cluster
            member = state.membership.members[row.name]
            assert (row.states, 0 if member.lost else row.ready) == (view.states, view.ready)
            assert row.nodes == view.nodes == len(panel.gauges)
            assert row.total[CPU] == view.whole == sum(gauge.whole for gauge in panel.gauges)
            is_closed = member.lost or member.left or member.cordoned or member.removing
            free = 0 if is_closed else row.free[CPU]
            assert free == view.free == sum(gauge.free for gauge in panel.gauges)
            running = {
                each.source: each.count for each in status.running if each.target == row.name
            }
            assert running == view.pods
        assert len(status.waiting) == sum(group.count for group in web.waiting)

    RandomWorld(seed, compare).run(200)
