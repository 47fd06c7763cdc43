"""`mcs log --cloudevents` conforms to CloudEvents 1.0 and prints new events as they arrive."""

import asyncio
import json
import re
from datetime import datetime
from pathlib import Path

import pytest

from mcs import cli
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.commands.log import print_events
from mcs.history import open_history
from mcs.testing.nats_server import embedded_server
from tests.log_builder import World, node, proxy
from tools.polling import eventually

RECORDED = Path(__file__).parents[1] / "histories/exports/5ecdc32/whole"
URI = re.compile(r"[a-z][a-z0-9+.-]*:(//)?([\w.~!$&'()*+,;=:@/?-]|%[0-9A-F]{2})+", re.ASCII)
CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f]")


@pytest.fixture
def printed(capsys):
    """The events that `mcs log` prints of a recorded log."""

    def run(*options):
        with pytest.raises(SystemExit) as end:
            cli.main(["log", "--log", str(RECORDED), *options])
        assert not end.value.code
        return [json.loads(line) for line in capsys.readouterr().out.splitlines()]

    return run


def test_each_event_has_the_attributes_that_cloudevents_requires(printed):
    events, complete = printed("--cloudevents", "--all"), printed("--json")

    assert [each["data"] for each in events] == [each["event"] for each in complete]
    assert len({(each["source"], each["id"]) for each in events}) == len(events) > 300
    for event in events:
        data = event.pop("data")
        assert event["specversion"] == "1.0"
        assert event["type"] == f"io.admiralty.multicluster.{data['type']}"
        assert event["datacontenttype"] == "application/json"
        assert URI.fullmatch(event["source"])
        assert datetime.fromisoformat(event["time"]).utcoffset() is not None
        assert {"id", "source", "specversion", "type"} <= event.keys()
        for name, value in event.items():
            assert re.fullmatch("[a-z0-9]{1,20}", name)
            assert isinstance(value, str) and value and not CONTROL.search(value)


def test_the_cloudevents_subject_of_a_pod_placed_event_is_the_name_of_the_pod(printed):
    placed = [each for each in printed("--cloudevents") if each["type"].endswith(".pod.placed")]

    assert placed
    for each in placed:
        pod = each["data"]
        assert each["subject"] == f"{pod['source']}/{pod['namespace']}/{pod['name']}"


@pytest.mark.live
async def test_new_decisions_are_printed_as_they_come(tmp_path, capsys):
    world, text = World(), ""
    world.join("c1", node("n1"), proxies=[proxy("u1")])
    async with embedded_server(tmp_path) as server, open_history(nats=server.url) as history:
        connection = await connect(server.url)
        await create_or_validate_streams(connection)
        for _, subject, _, data in world.observations:
            await connection.append([(subject, data)])
        task = asyncio.create_task(print_events(history.events(follow=True), cloudevents=True))

        def read_output():
            nonlocal text
            text += capsys.readouterr().out
            return text

        await eventually(lambda: "proxy.observed" in read_output())
        world.cycle()
        await connection.append([(subject, data) for _, subject, data, _ in world.decisions])
        await eventually(lambda: "pod.placed" in read_output())
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        await connection.close()

    (placed,) = [line for line in text.splitlines() if "pod.placed" in line]
    assert json.loads(placed)["subject"] == "c1/default/pod-u1"
