"""Renders the output of `mcs status`, and builds a log with a lost cluster."""

import io

from mcs.commands.cli_support.output import ReportConsole
from mcs.events.observations import Phase
from mcs.query.status.model import build_status
from mcs.query.status.one_screen import format_status_summary
from mcs.query.status.status_table import format_status
from tests.log_builder import World, delegate, deleted, node, proxy


def shown(world, width=80, **fields):
    fields.setdefault("now_s", world.now_ns / 1e9)
    console = ReportConsole(file=io.StringIO(), width=width, color_system=None)
    console.print(format_status(build_status(world.state, **fields)), crop=False)
    return "".join(f"{line.rstrip()}\n" for line in console.file.getvalue().splitlines())


def summarized(world, **fields):
    """Return the short status for a terminal of 80 columns."""
    status = build_status(world.state, now_s=world.now_ns / 1e9, **fields)
    return "\n".join(map(str, format_status_summary(status, width=80, height=23)))


def lost(c1="c1", c2="c2", name="pod-"):
    """Cluster ``c2`` is lost: one pod runs there and is deleted, another waits."""
    world = World()
    world.join(c1, node("n1", cpu=100))
    world.join(c2, node("n1", cpu=300))
    world.proxies(c1, *[proxy(uid, name=name + uid) for uid in ("u1", "u2")])
    world.cycle()
    world.delegates(c2, c1, delegate("u1.1", node="n1", phase=Phase.RUNNING))
    for _ in range(60):
        world.tick(1)
        world.heartbeat(c1)
    world.proxies(c1, deleted("u1"))
    world.cycle()
    world.cycle()
    return world
