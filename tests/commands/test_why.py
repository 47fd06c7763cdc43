"""The story of a pod: the same as if the whole log was read for it; and what has changed since."""

import json
import re
from contextlib import aclosing

import pytest

from mcs import cli
from mcs.commands.options import Unknown
from mcs.commands.why import Read, events_behind, explained
from mcs.events.constraints import Dependency
from mcs.events.observations import NodeGone, ObjectObserved
from mcs.log.moments import find, parse_moment
from mcs.log.reader import Ends, TracingState, chronicle, fold
from mcs.names import PodKey
from mcs.query.cache import log_cache as module
from mcs.query.cache.log_cache import Past
from mcs.query.why.explanation import ExplanationBuilder, explain
from mcs.query.why.fact_sources import FactSources
from mcs.query.why.why_json import why_data
from mcs.testing.fork import InlineFork
from mcs.text.log_lines import LogFormatter
from mcs.text.phrases import plain
from tests.log_builder import World, node, proxy
from tests.planning.histories import Working
from tests.random_histories import RandomWorld
from tests.stored_log import exported
from tests.support.logs import WorldLog


async def read_whole(log, moment, key, at):
    """The same explanations from all messages, and from a state that is folded through them."""
    read, stories = Read(LogFormatter(), [], FactSources()), []
    async with aclosing(chronicle(log, moment.ends)) as messages:
        async for stored in messages:
            for line in read.formatter.lines(stored):
                read.sources.note(line)
                read.lines.append(line)
    for uid, named in read.formatter.names.proxies.items():
        if named[1:] == (key.namespace, key.name):
            stories.append(ExplanationBuilder.of(uid, named, read.lines))
    state = TracingState(lambda state, frame: [each.look(state, frame) for each in stories])
    await fold(log, state, moment.ends)
    explanations = [
        explain(each, state, moment.time_ns, read.sources, past=bool(at)) for each in stories
    ]
    return explanations, read


@pytest.mark.parametrize("seed", range(3))
async def test_a_story_is_the_same_from_few_messages(seed, monkeypatch):
    monkeypatch.setattr(module, "_FOLDED", 50)
    world = RandomWorld(seed).run(200)
    log = WorldLog(world).connection
    log.snapshots = None
    past = Past(log, None, InlineFork())
    await past.follow(live=False)
    ends = await Ends.of(log)
    found = 0
    for at in ("", f"dec:{ends.decisions // 2}"):
        moment = await find(log, parse_moment(at, 0.0), ends, 1_800_000_000)
        for number in range(1, world.uids, 3):
            key = PodKey("default", f"pod-u{number}")
            stories, read = await read_whole(log, moment, key, at)
            if not stories:
                with pytest.raises(Unknown):
                    await explained(log, past, moment, key, "", at=at)
                continue
            found += len(stories)
            quick, _ = await explained(log, past, moment, key, "", at=at)
            behind = await events_behind(log, read.formatter, read.sources.behind, stories)
            same = await events_behind(log, read.formatter, past.behind, quick)
            assert [why_data(each, same) for each in quick] == [
                why_data(each, behind) for each in stories
            ]
    assert found > 10


def test_a_command_says_who_took_the_room_since(tmp_path, capsys, monkeypatch):
    world = Working()
    world.join("c1", node("n1", cpu=4000), node("n2", cpu=4000), node("n3", cpu=4000))
    world.wait(60)
    world.capacity("c1", NodeGone(name="n3"))
    world.submit("c1", ("eval-1", 9999, 4000), ("eval-2", 9999, 4000))
    world.wait(60)
    world.submit("c1", ("late", 1, 2000))
    log = exported(world, tmp_path / "log")
    monkeypatch.setenv("COLUMNS", "160")
    command = ["why", "default/pod-late", "--log", log, "--compare", "90s"]

    def call(*more):
        with pytest.raises(SystemExit) as end:
            cli.main([*command, *more])
        assert not end.value.code
        return capsys.readouterr().out

    assert re.search(
        r"c1 +3 → 0 +namespace default of c1: 2 nodes since 2023-11-14 22:14; 1 node gone", call()
    )
    (story,) = json.loads(call("--json"))
    (row,) = story["compared"]["clusters"]
    assert (row["before"], row["now"], row["gone"]) == (3, 0, 1)
    assert row["verdict_before"] == {"verdict": "fits"}


async def test_few_messages_also_say_for_whom_a_pod_makes_room():
    world = World()
    urgent = {"kind": "PriorityClass", "name": "urgent"}
    world.join("c1", node(cpu=1000), ObjectObserved(value="1000", **urgent))
    world.proxies("c1", proxy("batch", cpu=800))
    world.cycle()
    world.proxies("c1", proxy("report", cpu=800, dependencies=(Dependency(**urgent),)))
    world.cycle()
    log = WorldLog(world).connection
    log.snapshots = None
    past = Past(log, None, InlineFork())
    await past.follow(live=False)
    moment = await find(log, parse_moment("", 0.0), await Ends.of(log), 1_800_000_000)
    for name in ("pod-batch", "pod-report"):
        (story,), _ = await explained(log, past, moment, PodKey("default", name), "")
        words = [plain(line.words) for line in story.lines]
        assert any(each.endswith("make room: default/pod-batch") for each in words)
