"""Decisions about placements and proxies, byte for byte as every version writes them."""

import msgspec
import pytest

from mcs.events.decisions import (
    DelegateUpdated,
    GroupIncomplete,
    PlacementRestated,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    ProxyEvicted,
    ProxyReleased,
    TerminationCause,
)
from mcs.events.observations import End

POD = {"uid": "u1", "source": "c1", "namespace": "ns", "name": "p"}
PLACEMENT = {**POD, "placement": "u1.2", "target": "c2", "delegate": "d"}
WRITTEN = {
    '{"type":"pod.placed",PLACEMENT,"digest":"x","node":"n1","requests":{"cpu":200}}': PodPlaced(
        **PLACEMENT, digest="x", node="n1", requests={"cpu": 200}
    ),
    '{"type":"placement.withdrawn",PLACEMENT,"reason":"operator","grace_s":5,'
    '"unstarted_only":true,"node":"v"}': PlacementWithdrawn(
        **PLACEMENT, reason=TerminationCause.OPERATOR, grace_s=5, unstarted_only=True, node="v"
    ),
    '{"type":"delegate.updated",PLACEMENT,"digest":"x"}': DelegateUpdated(**PLACEMENT, digest="x"),
    '{"type":"placement.restated",PLACEMENT,"decided":7,"stage":5,"intent":2,"digest":"x",'
    '"reason":"r","message":"m","grace_s":5,"node":"v","started":true,"deleting":true,'
    '"evicted":true,"end":"succeeded"}': PlacementRestated(
        **PLACEMENT,
        decided=7,
        stage=5,
        intent=2,
        digest="x",
        reason="r",
        message="m",
        grace_s=5,
        node="v",
        started=True,
        deleting=True,
        evicted=True,
        end=End.SUCCEEDED,
    ),
    '{"type":"pod.deferred",POD,"group":{"verdict":"incomplete","size":8}}': PodDeferred(
        **POD, group=GroupIncomplete(size=8)
    ),
    '{"type":"proxy.evicted",POD,"placement":"u1.2","reason":"operator"}': ProxyEvicted(
        **POD, placement="u1.2", reason=TerminationCause.OPERATOR
    ),
    '{"type":"proxy.released",POD,"placement":"u1.2","target":"c2","reason":"operator"}': (
        ProxyReleased(**POD, placement="u1.2", target="c2", reason=TerminationCause.OPERATOR)
    ),
}


@pytest.mark.parametrize("text", WRITTEN)
def test_the_fields_of_each_decision_are_encoded_in_a_fixed_order(text):
    placement = (
        '"placement":"u1.2","uid":"u1","source":"c1","target":"c2","namespace":"ns","name":"p",'
        '"delegate":"d"'
    )
    whole = text.replace("PLACEMENT", placement)
    whole = whole.replace("POD", '"uid":"u1","source":"c1","namespace":"ns","name":"p"')

    assert msgspec.json.encode(WRITTEN[text]).decode() == whole
