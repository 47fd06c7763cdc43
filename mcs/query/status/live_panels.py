"""Draws the live terminal view of a federation with the `rich` library, to fit the terminal."""

from __future__ import annotations

import math
from collections import Counter
from typing import Final

from rich import box
from rich.console import Group, RenderableType
from rich.panel import Panel
from rich.table import Table
from rich.text import Text

from mcs.accelerators import list_accelerators
from mcs.quantities import CPU, sum_amounts
from mcs.query.listings.node_capacity import NodeGroupCpuUsage, subtract_reserved
from mcs.query.status.live_scene import ClusterPanel, LivePodRow, LiveViewContent
from mcs.text.capacity import format_rounded_amount, shorten_resource_names
from mcs.text.rich_text import to_rich_text

_MIN_BAR_WIDTH: Final = 6
_MAX_BAR_WIDTH: Final = 40
_MIN_PANEL_WIDTH: Final = 44
# In a cluster's panel, the border and its padding take this many terminal columns.
_BORDER_WIDTH: Final = 4
# The texts get at least this width, so that the bars keep their length while the figures change.
_MIN_TEXT_WIDTH: Final = 23
_MAX_NAMED_ACCELERATORS: Final = 2
_HEADING_LINES: Final = 3
_BORDER_LINES: Final = 2
_MIN_EVENT_LINES: Final = 3
_MIN_POD_LINES: Final = 4
_MIN_NODE_LINES: Final = 2
_PALETTE: Final = ("cyan", "magenta", "bright_blue", "yellow", "bright_cyan", "bright_magenta")
_PHASES: Final = {
    "Running": "green",
    "Succeeded": "bright_black",
    "Failed": "bold red",
    "rejected": "bold red",
    "gone": "bright_black",
    "released": "bright_black",
}


def draw_live_view(content: LiveViewContent, width: int, height: int) -> RenderableType:
    """Lay out the live view for a terminal with `width` columns and `height` lines."""
    colours = {
        cluster.cluster: _PALETTE[number % len(_PALETTE)]
        for number, cluster in enumerate(content.places)
    }
    per_row = max(1, min(len(content.places), width // _MIN_PANEL_WIDTH))
    panel_rows = math.ceil(len(content.places) / per_row)
    # First reserve the minimum height of the pod list and the event list. Then give the cluster
    # panels the lines that they need, and then the pod list. The event list gets all remaining
    # lines.
    free_lines = height - _HEADING_LINES - 1 - _MIN_EVENT_LINES - _BORDER_LINES - _MIN_POD_LINES
    nodes = max(_MIN_NODE_LINES, free_lines // max(1, panel_rows) - _BORDER_LINES)
    most = max((len(cluster.gauges) for cluster in content.places), default=0)
    free_lines += _MIN_POD_LINES - panel_rows * (min(nodes, most) + _BORDER_LINES)
    rows = max(1, min(max(len(content.pairs), content.rows), free_lines))
    clusters = Table.grid(expand=True)
    for _ in range(per_row):
        clusters.add_column(ratio=1)
    panels = [_draw_cluster(each, nodes, width // per_row, colours) for each in content.places]
    for first in range(0, len(panels), per_row):
        clusters.add_row(*panels[first : first + per_row])
    tail = max(_MIN_EVENT_LINES, _MIN_EVENT_LINES + free_lines - rows)
    return Group(
        Text("\n", no_wrap=True, overflow="ellipsis").join(
            [to_rich_text(content.title, cut=True), to_rich_text(content.heading, cut=True)]
        ),
        clusters,
        _draw_pods(content, rows, colours),
        _draw_events(content, tail),
    )


def _draw_cluster(
    cluster: ClusterPanel,
    max_rows: int,
    width: int,
    colours: dict[str, str],
) -> Panel:
    """Draw a cluster's panel with one row per node, in at most `max_rows` rows.

    If the cluster has more nodes, the last row shows the sum of the remaining nodes.
    """
    grid = Table.grid(padding=(0, 1))
    gauges = list(cluster.gauges)
    if len(gauges) > max_rows:
        rest = gauges[max_rows - 1 :]
        gauges[max_rows - 1 :] = [_combine_nodes(rest)]
    rows = [_describe_node(cluster.cluster, gauge) for gauge in gauges]
    # The CPU bar gets the width that the texts and the spaces between them leave.
    text_width = sum(max(map(len, column)) + 1 for column in zip(*rows, strict=True))
    free_width = width - _BORDER_WIDTH - max(_MIN_TEXT_WIDTH, text_width)
    bar_width = max(_MIN_BAR_WIDTH, min(_MAX_BAR_WIDTH, free_width))
    for gauge, row in zip(gauges, rows, strict=True):
        name, *figures = (Text(cell, no_wrap=True) for cell in row)
        grid.add_row(name, _draw_bar(bar_width, gauge, colours[cluster.cluster]), *figures)
    title = f"[bold]{cluster.cluster}[/]" + (f" [red]{cluster.note}[/]" if cluster.note else "")
    return Panel(grid, title=title, border_style=colours[cluster.cluster], box=box.ROUNDED)


def _describe_node(cluster: str, gauge: NodeGroupCpuUsage) -> tuple[str, str, str]:
    """Return the name of a node, its free CPU and accelerators, and its number of pods."""
    allocatable = {name: amounts[0] for name, amounts in gauge.resources.items()}
    accelerators = shorten_resource_names(list_accelerators(allocatable))
    unused = {name: amounts[2] for name, amounts in gauge.resources.items()} | {CPU: gauge.free}
    available = subtract_reserved(unused, gauge.idle_reserved)
    free = [f"{available[name]} {short}" for name, short in accelerators.items()]
    cpu = format_rounded_amount(CPU, available[CPU])
    # An amount in millicores is recognizable as CPU without the word.
    free = [cpu if cpu.endswith("m") else f"{cpu} cpu", *free[:_MAX_NAMED_ACCELERATORS]]
    pods = f"{gauge.pods} pod{'s' if gauge.pods != 1 else ''}"
    return gauge.node.removeprefix(f"{cluster}-"), f"{', '.join(free)} free", pods


def _combine_nodes(gauges: list[NodeGroupCpuUsage]) -> NodeGroupCpuUsage:
    """Combine several nodes into one row."""
    resources = {}
    # All nodes of a cluster list the same resources.
    for name in gauges[0].resources:
        allocatable, used, free = zip(*(gauge.resources[name] for gauge in gauges), strict=True)
        resources[name] = sum(allocatable), sum(used), sum(free)
    return NodeGroupCpuUsage(
        node=f"+{len(gauges)}",
        nodes=len(gauges),
        whole=sum(gauge.whole for gauge in gauges),
        free=sum(gauge.free for gauge in gauges),
        others=sum(gauge.others for gauge in gauges),
        used=dict(sum((Counter(gauge.used) for gauge in gauges), Counter[str]())),
        reserved=sum(gauge.reserved for gauge in gauges),
        pods=sum(gauge.pods for gauge in gauges),
        resources=resources,
        idle_reserved=sum_amounts(gauge.idle_reserved for gauge in gauges),
    )


def _draw_bar(width: int, gauge: NodeGroupCpuUsage, colour: str) -> Text:
    """Draw a node's CPU as a bar, split into other pods, delegates, reserved and free."""
    bar, drawn, amount = Text(), 0, 0
    bound = max(0, sum(gauge.used.values()) - gauge.reserved)
    parts = ((gauge.others, "█", "bright_black"), (bound, "█", colour))
    for milli, sign, style in (*parts, (gauge.reserved, "▒", colour)):
        amount += milli
        upto = min(width, round(width * amount / gauge.whole)) if gauge.whole else 0
        bar.append(sign * (upto - drawn), style)
        drawn = upto
    bar.append("░" * (width - drawn), "bright_black")
    return bar


def _draw_pods(scene: LiveViewContent, rows: int, colours: dict[str, str]) -> RenderableType:
    table = Table(box=None, header_style="bright_black", padding=(0, 2, 0, 1))
    for head in (scene.heads[0], "phase", "", scene.heads[1], "node", "phase"):
        table.add_column(head, min_width=9 if head == "phase" else 0, no_wrap=True)
    many = len(scene.pairs) > rows
    for pair in scene.pairs[: rows - 1] if many else scene.pairs:
        table.add_row(
            pair.proxy,
            Text(pair.shows, _PHASES.get(pair.shows, "yellow")),
            "→" if pair.target else "",
            Text(pair.target, colours.get(pair.target, "")),
            Text(pair.node, "blue"),
            Text(pair.delegate, _PHASES.get(pair.delegate, "yellow")),
        )
    if not many:
        return table
    # As a row of the table, this long line would widen the first column and truncate the others.
    hidden = _summarize_hidden(scene.pairs[rows - 1 :])
    return Group(table, Text(f" {hidden}", "bright_black", no_wrap=True, overflow="ellipsis"))


def _summarize_hidden(pairs: tuple[LivePodRow, ...]) -> str:
    counts = Counter(pair.shows for pair in pairs)
    each = ", ".join(f"{count} {shows}" for shows, count in sorted(counts.items()))
    return f"and {len(pairs)} more: {each}"


def _draw_events(scene: LiveViewContent, lines: int) -> Panel:
    table = Table.grid()
    table.add_column(no_wrap=True, overflow="ellipsis")
    for words in scene.tail[-lines:]:
        table.add_row(to_rich_text(words, cut=True))
    return Panel(table, title=scene.tail_title, border_style="bright_black", box=box.ROUNDED)
