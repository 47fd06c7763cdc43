"""Tests that decoded objects do not keep the response buffer in memory."""

import gc
import json

from mcs.adapters.kubernetes.decoding import get_decoder
from mcs.kubernetes.kinds import LEASES, NOTHING, PODS


def pod(name, filler=""):
    statuses = [{"name": "main", "state": {"running": {}}}]
    return {
        "metadata": {"name": name, "managedFields": filler},
        "spec": {"containers": [{"name": "main", "env": filler}]},
        "status": {"phase": "Running", "containerStatuses": statuses},
    }


def test_raw_json_fields_of_a_decoded_object_do_not_keep_the_whole_list_response_in_memory():
    data = json.dumps({"metadata": {}, "items": [pod("a", "x" * 100_000)]}).encode()
    (item,) = get_decoder(PODS).decode_page(data).items

    raw = item.status.container_statuses
    assert json.loads(bytes(raw))[0]["name"] == "main"
    assert item.status.init_container_statuses is NOTHING
    assert not any(holder is data for holder in gc.get_referents(raw))
    # msgspec makes a copy only if the value points into another object's buffer.
    assert raw.copy() is raw


def test_decoders_are_cached_per_kind():
    assert get_decoder(PODS) is get_decoder(PODS)
    assert get_decoder(PODS) is not get_decoder(LEASES)
