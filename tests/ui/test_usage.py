"""The web UI's usage reports can be grouped and exported, and agree with `mcs usage`."""

import json

import msgspec
import pytest

from mcs.errors import BadSettings
from mcs.query.history import History
from mcs.query.reader import LogExportInfo, StateReader
from mcs.query.usage_output import encode_usage_csv
from mcs.testing.fork import InlineFork
from mcs.ui.usage import UsageHandlers
from tests.log_builder import World, namespace, node, proxy
from tests.support.logs import WorldLog

GPU = "nvidia.com/gpu"


async def open_history():
    """Return a `History` and the usage handlers for an event log of two teams.

    The team `speech` starts its pod one hour after the team `vision`.
    """
    world = World()
    world.join("c1", node(cpu=8000, more={GPU: 8}), namespace("vision"), namespace("speech"))
    for team, users in (("vision", ["ann", "=cmd()"]), ("speech", ["bo"])):
        pods = [proxy(user, user=user, requests={"cpu": 1000, GPU: 2}) for user in users]
        pods = [
            msgspec.structs.replace(pod, namespace=team, uid=f"{team}{n}", name=f"p{n}")
            for n, pod in enumerate(pods)
        ]
        world.proxies("c1", *pods)
        world.cycle()
        world.tick(3600)
    world.mark()
    log, export = WorldLog(world).connection, LogExportInfo(folder="log")
    history = History(StateReader(log=log, snapshots=None, clock=None, export=export), InlineFork())
    cached = history.cached()
    await cached.fill_cache()

    async def get_history():
        return cached

    return history, UsageHandlers(get_history)


async def test_hours_are_grouped_by_the_requested_fields():
    _, handlers = await open_history()
    rows = json.loads(await handlers.report_hours({"by": "namespace", "from": "90m"}))["rows"]
    assert [(row["namespace"], row["user"], round(row["gpu_hours"], 3)) for row in rows] == [
        ("vision", "", 6),
        ("speech", "", 2),
    ]
    assert len(json.loads(await handlers.report_hours({}))["rows"]) == 3
    with pytest.raises(BadSettings, match="cannot group usage by 'team'"):
        await handlers.report_hours({"by": "team"})


async def test_the_csv_export_equals_the_output_of_mcs_usage():
    history, handlers = await open_history()
    period = {"from": "2023-11-14 22:30", "to": "2023-11-14 23:30"}
    text = json.loads(await handlers.export_hours({"by": "user", **period}))["csv"]
    report = await history.usage(*period.values(), by=["user"])
    assert text.encode() == encode_usage_csv(report, ["user"])
    assert ",'=cmd()," in text


async def test_requests_are_summed_at_the_selected_time():
    _, handlers = await open_history()
    for at, pods in (("90m", 2), ("", 3)):
        (row,) = json.loads(await handlers.report_requests({"by": "target", "at": at}))["rows"]
        assert row["target"] == "c1"
        assert row["requests"] == {"cpu": 1000 * pods, GPU: 2 * pods, "pods": pods}
