"""`mcs log` selects events, conforms to CloudEvents 1.0, and prints new events as they arrive."""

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
        task = asyncio.create_task(print_events(history.events(follow=True), "cloudevents"))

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


def test_tail_prints_the_newest_events_that_would_be_printed_without_it(printed):
    events = printed("--cloudevents")

    assert printed("--cloudevents", "--tail", "7") == events[-7:]
    assert printed("-o", "cloudevents", "--tail", "-1") == events
    assert printed("--json", "--tail", "0") == []


def test_until_ends_the_output_at_a_position(printed):
    events = printed("--json", "--until", "dec:5")

    assert max(each["sequence"] for each in events if each["stream"] == "DECISIONS") == 5
    assert printed("--json", "--at", "dec:5", "--tail", "1") == events[-1:]


def test_json_together_with_cloudevents_prints_all_events_as_cloudevents(printed):
    assert printed("--json", "--cloudevents") == printed("--cloudevents", "--all")


@pytest.mark.live
async def test_tail_prints_old_events_without_waiting_for_a_new_event(tmp_path):
    world = World()
    world.join("c1", node("n1"), proxies=[proxy("u1")])
    world.proxies("c1", proxy("u2"))
    *old, new = [(subject, data) for _, subject, _, data in world.observations]
    async with embedded_server(tmp_path) as server, open_history(nats=server.url) as history:
        connection = await connect(server.url)
        await create_or_validate_streams(connection)
        for message in old:
            await connection.append([message])
        entries = history.events(tail=1, routine=False, follow=True)

        first = await anext(entries)
        await connection.append([new])
        second = await anext(entries)
        await entries.aclose()
        await connection.close()

    assert [each.line.proxy.name for each in (first, second)] == ["pod-u1", "pod-u2"]


def test_each_output_format_shows_a_position_that_after_accepts(printed, capsys):
    events = printed("-o", "cloudevents", "--all")
    with pytest.raises(SystemExit):
        cli.main(["log", "--log", str(RECORDED), "-o", "wide", "--all"])
    in_text = [line.split()[0] for line in capsys.readouterr().out.splitlines()]

    assert [each["position"] for each in events] == in_text
    assert [each["position"] for each in printed("-o", "json")] == in_text
    assert printed("-o", "cloudevents", "--all", "--after", in_text[99]) == events[100:]
