"""One tenant's pods do not fill the disk of the log."""

from mcs.errors import Invalid
from mcs.events.decisions import PodPlaced, Policy
from mcs.kubernetes.observations import observe_proxy
from mcs.lifecycle.rejections import reject_for_error
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read
from tests.log_builder import World, node

ATTEMPTS = 20
HOUR_S = 3600
TERMS = [{"key": f"key-{number}", "operator": "Exists"} for number in range(500)]
LARGE = {
    "metadata": {"name": "large", "namespace": "default", "uid": "u1", "annotations": ELECTED},
    "spec": {
        "containers": [{"name": "main", "image": "busybox", "args": ["x" * 190_000]}],
        "tolerations": TERMS,
    },
}


def test_retrying_a_large_pod_adds_few_bytes_to_the_log():
    world = World(Policy(max_gap_s=HOUR_S))
    pod = admitted(LARGE)
    pod["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    world.join("c1", node(), proxies=[observe_proxy(as_read(pod), KEYS)])
    before = written(world)
    assert 20_000 < before < 60_000
    refused = Invalid("spec.containers[0].args: Invalid value: " + "x" * 190_000)

    for attempt in range(1, ATTEMPTS + 1):
        (placed,) = [event for event in world.cycle() if isinstance(event, PodPlaced)]
        assert placed.placement == f"u1.{attempt}"
        placement = world.state.ledger.placements[placed.placement]
        world.delegates("c1", "c1", reject_for_error(placement, refused))
        world.cycle()
        world.tick(HOUR_S)

    assert (written(world) - before) / ATTEMPTS < 5000


def written(world):
    """Return the total number of bytes in both streams."""
    return sum(len(message[3]) for message in world.observations) + sum(
        len(message[2]) for message in world.decisions
    )
