"""For a large state, a child process builds the web UI's live summary and its table of pods."""

import asyncio

import pytest

from mcs.adapters.process.fork import ProcessFork
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.query.status.web_view import build_web_view
from mcs.ui import current_view
from mcs.ui.current_view import CurrentViewBuilder
from tests.log_builder import World, node, proxy


@pytest.fixture
def world(monkeypatch):
    monkeypatch.setattr(current_view, "MAX_PODS_WITHOUT_FORK", 1)
    world = World()
    world.join("c1", node(), proxies=[proxy("u1"), proxy("u2", cpu=5000)])
    world.cycle()
    return world


async def test_searches_use_the_table_of_the_last_live_update_only_while_a_browser_watches(world):
    watched = asyncio.Event()
    watched.set()
    builder = CurrentViewBuilder(ProcessFork(), watched)
    assert await builder.build_view(world.state) == build_web_view(world.state, world.state.now_ns)

    world.proxies("c1", proxy("u3"))
    assert len(await builder.get_pod_table(world.state)) == 2

    await builder.build_view(world.state)
    assert len(await builder.get_pod_table(world.state)) == 3

    watched.clear()
    world.proxies("c1", proxy("u4"))
    assert len(await builder.get_pod_table(world.state)) == 4


async def test_the_server_builds_the_table_itself_if_the_child_process_fails(world, caplog):
    class DyingFork(ProcessFork):
        def start(self, work):
            return super().start(lambda: 1 / 0)

    builder = CurrentViewBuilder(DyingFork(), asyncio.Event())

    assert len(await builder.get_pod_table(world.state)) == 2
    assert "cannot build the table of pods in a child process" in caplog.text


async def test_the_server_keeps_the_usage_of_teams_so_that_no_child_process_recomputes_it(world):
    state = deserialize_state(serialize_state(world.state))

    await CurrentViewBuilder(ProcessFork(), asyncio.Event()).build_view(state)

    assert ("c1", "default") in state.team_usage.used
