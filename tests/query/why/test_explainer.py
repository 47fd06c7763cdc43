"""An explanation from a few indexed messages equals one from the whole log."""

from contextlib import aclosing

import pytest

from mcs.events.constraints import Dependency
from mcs.events.observations import ObjectObserved
from mcs.log.points_in_time import parse_point_in_time, resolve_point_in_time
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold, read_chronologically
from mcs.names import PodKey
from mcs.projections.listeners import CycleListener
from mcs.projections.state import State
from mcs.query.cache import log_cache as module
from mcs.query.cache.fact_sources import VerdictEvidenceIndex, get_facts_changed_by_line
from mcs.query.cache.log_cache import LogCache
from mcs.query.errors import NotInLog
from mcs.query.why.explainer import PodExplainer
from mcs.query.why.explanation import ProxyExplanationBuilder, build_proxy_explanation
from mcs.query.why.why_json import explanation_to_json
from mcs.testing.fork import InlineFork
from mcs.text.log_lines import LogFormatter
from mcs.text.styled_text import to_plain_text
from tests.log_builder import World, node, proxy
from tests.random_histories import RandomWorld
from tests.support.logs import WorldLog


async def explain_from_whole_log(log, moment, key, at):
    """Return the JSON of explanations from all messages, and from a state folded through them."""
    formatter, sources, lines = LogFormatter(), VerdictEvidenceIndex(), []
    async with aclosing(read_chronologically(log, moment.ends)) as messages:
        async for stored in messages:
            lines += formatter.format_message(stored)
    by_message = {}
    for line in lines:
        sources.add(line)
        by_message.setdefault((line.stream, line.sequence), []).append(line)
    builders = [
        ProxyExplanationBuilder.from_log_lines(uid, named, lines)
        for uid, named in formatter.names.proxies.items()
        if named[1:] == (key.namespace, key.name)
    ]
    state = State(
        CycleListener(lambda state, frame: [b.record_verdicts(state, frame) for b in builders])
    )
    await fold(log, state, moment.ends)
    explanations = [
        build_proxy_explanation(b, state, moment.time_ns, sources, past=bool(at)) for b in builders
    ]
    facts = {
        (fact, verdicts.position)
        for explanation in explanations
        for verdicts in filter(None, (explanation.last_decision, explanation.now))
        for row in verdicts.verdicts
        for fact in row.basis.facts
    }
    evidence = {
        (fact, position): line
        for fact, position in facts
        for line in by_message.get(sources.find_last_change(fact, position), ())
        if fact in get_facts_changed_by_line(line)
    }
    return [explanation_to_json(explanation, evidence) for explanation in explanations]


@pytest.mark.parametrize("seed", range(3))
async def test_a_pods_explanation_is_the_same_from_the_log_cache_as_from_the_whole_log(
    seed, monkeypatch
):
    monkeypatch.setattr(module, "_MESSAGES_PER_STATE", 50)
    world = RandomWorld(seed).run(200)
    log = WorldLog(world).connection
    log.snapshots = None
    cache = LogCache(log, None, InlineFork())
    await cache.follow(live=False)
    ends = await StreamPositions.from_log(log)
    found = 0
    for at in ("", f"dec:{ends.decisions // 2}"):
        moment = await resolve_point_in_time(log, parse_point_in_time(at, 0.0), ends, 1_800_000_000)
        for number in range(1, world.uids, 3):
            key = PodKey("default", f"pod-u{number}")
            expected = await explain_from_whole_log(log, moment, key, at)
            explainer = PodExplainer(log, cache, moment, at)
            if not expected:
                with pytest.raises(NotInLog):
                    await explainer.explain(key)
                continue
            found += len(expected)
            pods = await explainer.explain(key, with_evidence=True)
            assert [pod.to_json() for pod in pods] == expected
    assert found > 10


async def test_an_explanation_names_the_preempted_pod():
    world = World()
    urgent = {"kind": "PriorityClass", "name": "urgent"}
    world.join("c1", node(cpu=1000), ObjectObserved(value="1000", **urgent))
    world.proxies("c1", proxy("batch", cpu=800))
    world.cycle()
    world.proxies("c1", proxy("report", cpu=800, dependencies=(Dependency(**urgent),)))
    world.cycle()
    log = WorldLog(world).connection
    log.snapshots = None
    cache = LogCache(log, None, InlineFork())
    await cache.follow(live=False)
    moment = await resolve_point_in_time(
        log, parse_point_in_time("", 0.0), await StreamPositions.from_log(log), 1_800_000_000
    )
    for name in ("pod-batch", "pod-report"):
        (pod,) = await PodExplainer(log, cache, moment).explain(PodKey("default", name))
        words = [to_plain_text(line.words) for line in pod.explanation.lines]
        assert any(each.endswith("preempting default/pod-batch") for each in words)
