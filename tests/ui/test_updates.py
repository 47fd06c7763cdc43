"""What open pages get: first all, then what changed; slow ones leave out what was in between."""

import json

import msgspec

from mcs.query.status.web_view import build_web_view
from mcs.ui.updates import News, Standing
from tests.log_builder import World, node, proxy

STANDING = Standing(live=True, read=1.0, missing="")


def merged(old, news):
    """As ``model.js`` does it."""
    known = {each["name"]: each for each in (old or {}).get("clusters", [])}
    known |= {each["name"]: each for each in news["picture"].get("clusters", [])}
    both = {**(old or {}), **news["picture"]}
    return {**both, "clusters": [known[name] for name in both["names"]]}


def whole(drawn):
    names = [each.name for each in drawn.clusters]
    return {**json.loads(msgspec.json.encode(drawn)), "names": names}


async def test_a_page_gets_what_changed_since_it_looked_last():
    world, news = World(), News()
    world.join("c1", node("n1"))
    world.join("c2", node("n1"))
    fast, slow = news.follow(), news.follow()
    shown = {fast: None, slow: None}

    async def look(page, drawn):
        got = json.loads(await anext(page))
        assert (got["live"], got["read"], got["missing"]) == (True, 1.0, "")
        shown[page] = merged(shown[page], got)
        assert shown[page] == whole(drawn)
        return got["picture"]

    def draw():
        drawn = build_web_view(world.state, world.state.now_ns)
        news.show(STANDING, drawn)
        return drawn

    drawn = draw()
    assert len((await look(fast, drawn))["clusters"]) == 2
    await look(slow, drawn)

    world.proxies("c1", proxy("u1"))
    world.cycle()
    assert [each["name"] for each in (await look(fast, draw()))["clusters"]] == ["c1"]
    world.tick()
    assert (await look(fast, draw())).keys() == {"time_ms", "observation"}
    world.join("c3")
    drawn = draw()
    await look(fast, drawn)
    assert [each["name"] for each in (await look(slow, drawn))["clusters"]] == ["c1", "c3"]

    await fast.aclose()
    assert news.watched.is_set()
    await slow.aclose()
    assert not news.watched.is_set()
