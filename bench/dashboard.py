"""Draws the Grafana dashboard of a federation under load: ``python -m bench.dashboard FILE``.

Prometheus answers the dashboard's own queries. For some minutes, pods come in bursts, more than two
clusters can run at once; then the agent of one cluster stops for a minute.
"""

from __future__ import annotations

import asyncio
import json
import re
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Final, NamedTuple

import matplotlib as mpl
from matplotlib.axes import Axes
from matplotlib.figure import Figure as Drawing
from matplotlib.ticker import MultipleLocator

from tools.federation import Federation
from tools.servers.prometheus import Prometheus

_FOLDER: Final = Path(__file__).parents[1] / "deploy" / "helm" / "mcs" / "monitoring"
_BURSTS: Final = 6
_PODS: Final = 60  # in each; 48 run at once
_BURST_S: Final = 60.0
_SILENT: Final = 4  # the burst during which an agent is stopped
_STEP_S: Final = 10
_COLUMNS: Final = 24  # of Grafana's grid
_STYLE: Final[Any] = {
    "svg.hashsalt": "mcs",
    "svg.fonttype": "none",
    "font.family": "sans-serif",
    "font.size": 8,
    "axes.spines.top": False,
    "axes.spines.right": False,
    "axes.grid": True,
    "grid.color": "#e5e5e5",
    "axes.titlesize": 9,
    "axes.titleweight": "bold",
    "axes.titlelocation": "left",
}
_UNITS: Final = {"s": (1.0, "s"), "ops": (1.0, "/ s"), "bytes": (2.0**20, "MiB")}


class Line(NamedTuple):
    """One series of a panel."""

    legend: str
    minutes: list[float]
    values: list[float]


Panel = dict[str, Any]


def panels() -> list[Panel]:
    """The dashboard's panels, without the headings of rows."""
    dashboard = json.loads((_FOLDER / "dashboard.json").read_text())
    return [panel for panel in dashboard["panels"] if panel["type"] != "row"]


async def measure() -> dict[str, list[Line]]:
    """Put load on a federation; returns what each panel shows, by title."""
    with tempfile.TemporaryDirectory() as folder:
        async with Federation("paris", "tokyo") as federation:
            for plane in federation.planes.values():
                await plane.add_nodes(3)
            ports = [
                int(process.command[process.command.index("--metrics-port") + 1])
                for process in (federation.scheduler, *federation.agents.values())
            ]
            alerts = _FOLDER / "alerts.yaml"
            async with Prometheus(Path(folder), ports, alerts) as prometheus:
                begun_s = time.time()
                await _load(federation)
                return {
                    panel["title"]: await _ask(prometheus, panel, begun_s) for panel in panels()
                }


async def _load(federation: Federation) -> None:
    for burst in range(_BURSTS):
        if burst == _SILENT:
            federation.agents["tokyo"].pause()
        await federation.planes["paris"].apply([_pod(f"b{burst}-{n}") for n in range(_PODS)])
        await asyncio.sleep(_BURST_S)
        if burst == _SILENT:
            federation.agents["tokyo"].resume()


def _pod(name: str) -> dict[str, Any]:
    notes = {"multicluster.admiralty.io/elect": "", "kwok.mcs/run-for": "25s"}
    resources = {"requests": {"cpu": "500m"}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "annotations": notes},
        "spec": {"containers": [{"name": "main", "image": "busybox", "resources": resources}]},
    }


async def _ask(prometheus: Prometheus, panel: Panel, begun_s: float) -> list[Line]:
    lines = []
    for target in panel["targets"]:
        answer = await prometheus.get(
            "query_range",
            query=target["expr"].replace("$__rate_interval", "15s"),
            start=begun_s,
            end=time.time(),
            step=_STEP_S,
        )
        for series in answer["result"]:
            legend = _legend(target["legendFormat"], series["metric"])
            points = [((at - begun_s) / 60, float(value)) for at, value in series["values"]]
            lines.append(Line(legend, [x for x, _ in points], [y for _, y in points]))
    return lines


def _legend(template: str, labels: dict[str, str]) -> str:
    return re.sub(r"\{\{(\w+)\}\}", lambda name: labels.get(name[1], ""), template)


def draw(found: dict[str, list[Line]], file: Path) -> None:
    """Draw the panels where the dashboard has them."""
    places = [panel["gridPos"] for panel in panels()]
    rows = max(place["y"] + place["h"] for place in places)
    with mpl.rc_context(_STYLE):
        drawing = Drawing(figsize=(11, 0.22 * rows))
        for panel, place in zip(panels(), places, strict=True):
            left, right = place["x"] / _COLUMNS, (place["x"] + place["w"]) / _COLUMNS
            top, bottom = 1 - place["y"] / rows, 1 - (place["y"] + place["h"]) / rows
            inner = (left + 0.04, bottom + 0.025, right - left - 0.05, top - bottom - 0.05)
            axes = drawing.add_axes(inner, title=panel["title"])
            _draw(axes, panel, found[panel["title"]])
        drawing.savefig(file, metadata={"Date": None})


def _draw(axes: Axes, panel: Panel, lines: list[Line]) -> None:
    if panel["type"] == "stat" or not lines:
        text = f"{lines[0].values[-1]:g}" if lines else "no data"
        axes.set_axis_off()
        axes.text(0, 0.4, text, fontsize=22 if lines else 9, color="#2a7f3f")
        return
    scale, unit = _UNITS.get(panel["fieldConfig"]["defaults"]["unit"], (1.0, ""))
    for line in lines:
        values = [value / scale for value in line.values]
        axes.plot(line.minutes, values, label=line.legend, linewidth=1.2)
    axes.margins(y=0.25)  # room for the legend
    axes.set_ylim(bottom=0)
    axes.set_xlim(left=0)
    axes.yaxis.set_major_formatter(f"{{x:g}} {unit}")
    axes.xaxis.set_major_locator(MultipleLocator(2))
    axes.xaxis.set_major_formatter("{x:g} min")
    axes.legend(frameon=False, fontsize=7, ncols=2, loc="upper left")


if __name__ == "__main__":
    draw(asyncio.run(measure()), Path(sys.argv[1]))
