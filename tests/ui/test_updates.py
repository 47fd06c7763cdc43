"""Browsers receive the complete view and then its changes. Slow browsers skip versions."""

import json

import msgspec

from mcs.query.status.web_view import build_web_view
from mcs.ui.updates import LogReadStatus, WebUiUpdateBroadcaster
from tests.log_builder import World, node, proxy

STATUS = LogReadStatus(live=True, read=1.0, missing="")


def merge_update(old, updates):
    """Merge an update into a view, as `core/live.js` does."""
    known = {each["name"]: each for each in (old or {}).get("clusters", [])}
    known |= {each["name"]: each for each in updates["picture"].get("clusters", [])}
    both = {**(old or {}), **updates["picture"]}
    return {**both, "clusters": [known[name] for name in both["names"]]}


def to_json(view):
    names = [each.name for each in view.clusters]
    return {**json.loads(msgspec.json.encode(view)), "names": names}


async def test_a_browser_receives_only_the_changes_since_its_last_update():
    world, updates = World(), WebUiUpdateBroadcaster()
    world.join("c1", node("n1"))
    world.join("c2", node("n1"))
    fast, slow = updates.stream_browser_updates(), updates.stream_browser_updates()
    shown = {fast: None, slow: None}

    async def receive(page, view):
        got = json.loads(await anext(page))
        assert (got["live"], got["read"], got["missing"]) == (True, 1.0, "")
        shown[page] = merge_update(shown[page], got)
        assert shown[page] == to_json(view)
        return got["picture"]

    def publish():
        view = build_web_view(world.state, world.state.now_ns)
        updates.publish(STATUS, view)
        return view

    view = publish()
    assert len((await receive(fast, view))["clusters"]) == 2
    await receive(slow, view)

    world.proxies("c1", proxy("u1"))
    world.cycle()
    assert [each["name"] for each in (await receive(fast, publish()))["clusters"]] == ["c1"]
    world.tick()
    assert (await receive(fast, publish())).keys() == {"time_ms", "observation"}
    world.join("c3")
    view = publish()
    await receive(fast, view)
    assert [each["name"] for each in (await receive(slow, view))["clusters"]] == ["c1", "c3"]

    await fast.aclose()
    assert updates.watched.is_set()
    await slow.aclose()
    assert not updates.watched.is_set()
