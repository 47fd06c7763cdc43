"""Scenes fit any terminal: rows that do not fit are summarised."""

import io

import pytest
from rich.console import Console

from mcs.query.listings.node_capacity import NodeGroupCpuUsage
from mcs.query.status.live_panels import draw_live_view
from mcs.query.status.live_scene import ClusterPanel, LiveViewContent
from tests.query.status.live_scenes import scene


def drawn(what, width=100, height=34):
    console = Console(file=io.StringIO(), width=width, height=height, color_system=None)
    console.print(draw_live_view(what, width, height))
    return [line.rstrip() for line in console.file.getvalue().splitlines()]


def test_a_nodes_cpu_bar_distinguishes_used_reserved_and_free_cpu():
    bar = next(line for line in drawn(scene()) if " n1 " in line).split()[2]

    assert bar == "█" * 12 + "▒" * 5 + "░" * 6


def test_proxies_are_shown_beside_their_delegates_below_the_clusters():
    text = "\n".join(drawn(scene()))

    assert text.index("the title") < text.index("the heading") < text.index(" c1 ")
    assert "p       Running     →   c1            n1     Running" in text
    assert "250m free 2 pods" in text
    assert "event 99" in text


@pytest.mark.parametrize("height", [20, 24, 34, 60])
@pytest.mark.parametrize("width", [60, 80, 120, 200])
@pytest.mark.parametrize(("clusters", "nodes", "pairs"), [(2, 3, 10), (1, 40, 500), (3, 9, 40)])
def test_the_view_fits_the_terminal(clusters, nodes, pairs, width, height):
    lines = drawn(scene(clusters, nodes, pairs), width, height)

    spare = 0 if clusters == 1 or width >= 120 else 8  # at least two lines for each row of clusters
    assert len(lines) <= height + spare
    assert max(len(line) for line in lines) <= width
    assert "event 99" in "\n".join(lines)


def test_nodes_that_do_not_fit_on_the_screen_are_combined_in_one_row():
    text = "\n".join(drawn(scene(clusters=1, nodes=40), height=24))

    assert "free" in text
    rest = next(line for line in text.splitlines() if "+" in line)
    count = int(rest.split("+")[1].split()[0])
    assert f" {count * 0.25:g} cpu free" in rest
    assert f"{count * 2} pods" in rest


def test_pods_that_do_not_fit_on_the_screen_are_shown_as_a_count():
    lines = drawn(scene(pairs=50), height=24)

    shown = sum("→" in line for line in lines)
    assert any(f"and {50 - shown} more: {50 - shown} Running" in line for line in lines)


def test_a_lost_cluster_is_labeled_on_the_border_of_its_panel():
    places = (ClusterPanel(cluster="c1", gauges=(), note="lost"),)

    assert any(" c1 lost " in line for line in drawn(scene_with(places)))


def scene_with(places):
    return LiveViewContent(
        title=(), heading=(), places=places, pairs=(), tail=(), tail_title="events: 0", rows=3
    )


def test_a_live_view_without_clusters_can_be_drawn():
    assert any("events: 0" in line for line in drawn(scene_with(())))


def test_a_node_shows_its_free_accelerators_next_to_its_free_cpu():
    resources = {"cpu": (96_000, 40_300, 55_700), "nvidia.com/gpu": (8, 5, 3)}
    gauges = tuple(
        NodeGroupCpuUsage(node=f"n{number}", whole=96_000, free=55_700, resources=resources)
        for number in range(40)
    )

    lines = drawn(scene_with((ClusterPanel(cluster="c1", gauges=gauges),)), width=80, height=24)

    assert "55.7 cpu, 3 gpu free" in next(line for line in lines if " n0 " in line)
    rest = next(line for line in lines if "+" in line)
    assert f", {3 * int(rest.split('+')[1].split()[0])} gpu free" in rest
