"""Equal large constraints are stored, decoded and hashed once, and not once for each pod."""

import msgspec
import pytest

from mcs.events import codec
from mcs.events.constraints import (
    Constraints,
    NodeSelectorTerm,
    Preference,
    Requirement,
    Toleration,
)
from mcs.events.decisions import PodPlaced, Policy, PolicyActivated
from mcs.events.frame_content import FrameContent
from mcs.events.frames import SCHEMA, ObservationFrame
from mcs.events.observations import ProxyGone
from mcs.projections import digest, scheduling_queue, shared_constraints
from mcs.projections.decision_folds import fold_decision
from mcs.projections.serialization import deserialize_state, serialize_state
from tests.log_builder import World, node, proxy

KEYS = [f"key-{number}" for number in range(200)]
TERMS = tuple(NodeSelectorTerm(labels=(Requirement(key=key, operator="Exists"),)) for key in KEYS)
LARGE = {
    "affinity": Constraints(affinity=TERMS),
    "selector": Constraints(selector=dict.fromkeys(KEYS, "value")),
    "tolerations": Constraints(tolerations=tuple(Toleration(key=key) for key in KEYS)),
    "preferred": Constraints(preferred=tuple(Preference(weight=1, term=term) for term in TERMS)),
}
MARK = b'"key-199"'
"""A text that occurs once in each copy of the large constraints."""


def build_reports(count, constraints=LARGE["affinity"], first=0):
    return [proxy(f"u{first + number}", constraints=constraints) for number in range(count)]


def pack(events, schema=SCHEMA):
    content = FrameContent(schema)
    assert all(map(content.add, events))
    return content.get_frame_events()


def decode(events):
    frame = ObservationFrame(cluster="c1", channel="proxy", events=tuple(events))
    frame, unknown = codec.decode_observation("mcs.obs.c1.proxy", codec.encode(frame))
    return list(frame.events), unknown


@pytest.fixture
def world():
    world = World()
    world.join("c1", node())
    return world


class CountingEncoder:
    copies = 0

    def encode(self, value):
        encoded = msgspec.json.encode(value, order="sorted")
        self.copies += encoded.count(MARK)
        return encoded

    def encode_into(self, value, buffer):
        buffer[:] = self.encode(value)


@pytest.mark.parametrize("kind", LARGE)
def test_large_constraints_cost_once_for_each_frame(world, monkeypatch, kind):
    encoder = CountingEncoder()
    for module in (digest, scheduling_queue, shared_constraints):
        monkeypatch.setattr(module, "_encoder", encoder)

    for first in (0, 50):
        world.proxies("c1", *pack(build_reports(50, LARGE[kind], first)))
    world.cycle()
    world.state.digest()

    assert encoder.copies == 2
    assert sum(data.count(MARK) for *_, data in world.observations) == 2
    snapshot = serialize_state(world.state)
    assert snapshot.count(MARK) == 1
    for state in (world.state, deserialize_state(snapshot), world.replay()):
        proxies = state.backlog.proxies.values()
        assert len(proxies) == 100
        assert [*{id(p.constraints): p.constraints for p in proxies}.values()] == [LARGE[kind]]
        assert state.digest() == world.state.digest()


def test_readers_get_the_complete_constraints_of_interleaved_workloads():
    values = [Constraints(), Constraints(affinity=()), *LARGE.values()] * 3
    reports = [proxy(f"u{number}", constraints=each) for number, each in enumerate(values)]

    assert decode(pack(reports)) == (reports, ())


@pytest.mark.parametrize(
    ("constraints", "schema"), [(Constraints(affinity=TERMS[:20]), SCHEMA), (LARGE["affinity"], 11)]
)
def test_ordinary_pods_and_older_schemas_keep_their_json(constraints, schema):
    reports = build_reports(3, constraints)

    assert msgspec.json.encode(pack(reports, schema)) == msgspec.json.encode(reports)


def test_an_older_schema_hashes_the_complete_constraints(world, monkeypatch):
    monkeypatch.setattr(digest, "_encoder", encoder := CountingEncoder())
    fold_decision(world.state, PolicyActivated(rules=1, schema=11, version="", policy=Policy()), 1)

    world.proxies("c1", *build_reports(3))
    world.state.digest()

    assert encoder.copies == 3


def test_a_scheduler_that_ignores_references_does_not_place_the_referring_pod(world):
    world.observe("c1", "proxy", *pack(build_reports(2, LARGE["tolerations"])), schema=11)

    assert [each.uid for each in world.cycle() if isinstance(each, PodPlaced)] == ["u0"]


@pytest.mark.parametrize("position", [-1, 0, 2, 3, 99, "1"])
def test_an_invalid_reference_affects_only_its_own_event(position):
    first, last = build_reports(2)
    invalid = proxy("invalid", constraints={"affinity": [], "same_as": position})
    valid = proxy(last.uid, constraints={"affinity": [], "same_as": 1})

    events, unknown = decode([{"type": "unknown"}, first, invalid, valid])

    assert events == [first, last]
    assert [each.tag for each in unknown] == ["unknown", "proxy.observed"]


def test_constraints_are_forgotten_when_their_last_pod_changes_or_is_gone(world):
    world.proxies("c1", *pack(build_reports(2)))
    world.state = deserialize_state(serialize_state(world.state))

    world.proxies("c1", proxy("u0"))
    assert MARK in serialize_state(world.state)
    world.proxies("c1", ProxyGone(uid="u1", namespace="default", name="u1"))
    assert MARK not in serialize_state(world.state)


def test_the_state_digest_covers_the_shared_constraints_of_a_snapshot(world):
    world.proxies("c1", *pack(build_reports(2)))

    altered = deserialize_state(serialize_state(world.state).replace(MARK, b'"other"'))

    assert altered.digest() != world.state.digest()
