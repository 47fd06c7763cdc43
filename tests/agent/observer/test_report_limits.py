"""Every report fits into a frame, and a shortened report allows no additional placement."""

import asyncio
from random import Random
from typing import get_args

import msgspec
import pytest

from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.observer.usage import NodeRequestTotals
from mcs.events import codec
from mcs.events.constraints import Constraints, Taint, Toleration
from mcs.events.decisions import PodDeferred
from mcs.events.frames import FRAME_BYTES
from mcs.events.node_pools import NodePoolObserved
from mcs.events.object_values import parse_consent
from mcs.events.observations import ObjectObserved, Observation, Phase, PodsObserved
from mcs.events.shortening import MAX_RESOURCES
from mcs.kubernetes.status.delegate_status import decode_delegate_status
from mcs.testing.virtual_time import VirtualClock, run_virtually
from tests.log_builder import World, delegate, namespace, node, pods, proxy
from tests.support.events import OBSERVED
from tests.support.oversized import inflate, invent_resources, list_growable_fields

EXAMPLES = {type(event): event for event in OBSERVED.values()}
NAMES = [f"{number:060}" for number in range(5000)]
TAINTS = (
    *(Taint(key=name, effect="PreferNoSchedule") for name in NAMES),
    Taint(key="x" * 300, effect="NoSchedule"),
)


def report(event):
    """Publish an event, and return the events that reach the log."""
    stored = []

    async def append(messages):
        [(subject, data)] = messages
        frame, unreadable = codec.decode_observation(subject, data)
        assert (len(data) < FRAME_BYTES + 500, unreadable) == (True, ())
        stored.extend(frame.events)
        return 1

    async def publish():
        publisher = ObservationPublisher(append, VirtualClock(), "c1", 1)
        async with asyncio.TaskGroup() as group:
            task = group.create_task(publisher.run())
            await publisher.publish("cluster", event)
            task.cancel()

    run_virtually(publish())
    return stored


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("cls", [each for each in get_args(Observation) if each != PodsObserved])
def test_any_oversized_report_is_shortened_and_keeps_the_identity_of_its_object(cls, seed):
    random = Random(f"{cls.__name__} {seed}")
    example = all_inflated = EXAMPLES[cls]
    assert report(example) == [example]
    for field in list_growable_fields(msgspec.inspect.type_info(cls)):
        [short] = report(inflate(example, field, random.randrange(250_000, 1_200_000), random))
        for name in {"uid", "name", "namespace", "placement", "phase", "ended"} - {field.name}:
            assert getattr(short, name, None) == getattr(example, name, None)
        all_inflated = inflate(all_inflated, field, 300_000, random)
    report(all_inflated)


def test_an_oversized_pod_in_a_resync_keeps_its_cpu_and_does_not_affect_other_pods():
    event = pods(("a", "n1", 1), ("b", "n1", 2))
    requests = invent_resources(20_000) | {"cpu": 1}

    odd, other = report(msgspec.structs.replace(event, requests=(requests, {"cpu": 2})))

    assert (odd.requests["cpu"], other) == (1, list(event.each())[1])


def test_a_shortened_status_keeps_exit_codes_and_annotations():
    state = {"terminated": {"message": "x" * 100_000, "exitCode": 3}}
    status = {"containerStatuses": [{"name": f"c{n}", "state": state} for n in range(20)]}
    raw, annotations = msgspec.Raw(msgspec.json.encode(status)), {"outputs": "y" * 30_000}

    [short] = report(delegate("u1.1", phase=Phase.FAILED, status=raw, annotations=annotations))

    containers = decode_delegate_status(short.status).container_statuses
    assert [each.state.terminated["exitCode"] for each in containers] == [3] * 20
    assert short.annotations == annotations


def test_a_node_with_thousands_of_resources_still_offers_the_common_ones():
    common = node(more={"nvidia.com/gpu": 8}).allocatable

    [short] = report(node(more=invent_resources(5000, prefix="a.io") | common))

    assert (len(short.allocatable), short.cordoned) == (MAX_RESOURCES, False)
    assert common.items() <= short.allocatable.items()


TOLERANT = Constraints(
    tolerations=(Toleration(key="node.kubernetes.io/unschedulable", operator="Exists"),)
)
LIMITS = msgspec.json.encode({"node_pools": NAMES, "limits": {"cpu": 0}}).decode()
FORBIDDEN = {
    "node": ([node(taints=TAINTS)], TOLERANT),
    "pool": (
        [NodePoolObserved(name="p", nodes=0, allocatable={"cpu": 900}, taints=TAINTS)],
        TOLERANT,
    ),
    "namespace": ([node(), namespace(value="c12," * 80_000)], TOLERANT),
    "limit": ([node(), ObjectObserved(kind="TenancyPolicy", name="c1", value=LIMITS)], TOLERANT),
    "selector": ([node()], Constraints(selector={"x" * 300_000: "v"})),
}


@pytest.mark.parametrize("case", FORBIDDEN)
def test_a_rule_that_is_cut_from_a_report_does_not_let_a_pod_run(case):
    capacity, constraints = FORBIDDEN[case]
    world = World()
    world.join("c2", *(short for event in capacity for short in report(event)))
    world.join("c1", proxies=report(proxy(constraints=constraints)))

    assert [type(event) for event in world.cycle()] == [PodDeferred]


def test_a_shortened_list_of_targets_is_a_nonempty_part_of_the_list():
    value = msgspec.json.encode({"services": NAMES}).decode()

    [short] = report(ObjectObserved(kind="Consent", name="default", value=value))

    assert set() < set(parse_consent(short.value).services) < set(NAMES)


def test_an_agent_forgets_the_resource_names_of_ended_pods():
    totals = NodeRequestTotals()
    totals.add_pod("n1", {"cpu": 1})
    totals.add_pod("n1", invent_resources(5))
    totals.remove_pod("n1", invent_resources(5))

    assert totals.used == {"n1": {"cpu": 1}}
