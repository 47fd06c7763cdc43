"""Tests for the way of generations, resources, labels and mounts from a delegate to its proxy."""

import json

import msgspec
import pytest

from mcs.kubernetes.observations import observe_delegate
from mcs.kubernetes.pods.delegate import TOKEN_PATH, build_delegate_manifest
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.kubernetes.pods.proxy import build_proxy_spec
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.lifecycle.proxy_status import build_proxy_status_patch
from mcs.names import Keys, PodKey
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched

KEYS = Keys()
ZONE = "topology.kubernetes.io/zone"


def decode(manifest):
    return decode_pod(json.dumps(manifest).encode())


def cpu(amount):
    return {"requests": {"cpu": amount}}


class Pair:
    """A bound proxy and its running delegate, as manifests."""

    def __init__(self, labels=None, **container):
        main = {"name": "main", "image": "i", "resources": cpu("200m"), **container}
        spec, _ = build_proxy_spec({"containers": [main]})
        metadata = {"name": "a", "namespace": "n", "uid": "u", "labels": labels or {}}
        self.proxy = {
            "metadata": metadata | {"generation": 2},
            "spec": spec | {"nodeName": "mcs-c2"},
            "status": {"phase": "Pending"},
        }
        self.delegate = self.build_delegate()
        self.delegate["metadata"]["generation"] = 1
        self.main = {"name": "main", "state": {"running": {}}, "resources": cpu("200m")}
        self.delegate["status"] = {
            "phase": "Running",
            "observedGeneration": 1,
            "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [self.main],
        }

    def build_delegate(self):
        text = reconstruct_user_pod(decode(self.proxy), KEYS).text
        names = {"source": "c1", "target": "c2", "pod": PodKey("n", "a"), "name": "d"}
        return build_delegate_manifest(text, keys=KEYS, uid="u", attempt=1, **names)

    def resize_proxy(self, amount):
        self.proxy["spec"]["containers"][0]["resources"] = cpu(amount)
        self.proxy["metadata"]["generation"] += 1

    def build_patch(self, **options):
        observed = observe_delegate(decode(self.delegate), "u.1", KEYS)
        return build_proxy_status_patch(decode(self.proxy), observed, KEYS, at="t", **options)

    def show(self, **options):
        """Update the proxy, check that it needs no second update, and return its status."""
        if patch := self.build_patch(**options):
            self.proxy = patched(self.proxy, patch, Patch.STRATEGIC)
        assert self.build_patch(**options) is None
        return self.proxy["status"]

    def show_generations(self):
        status = self.show()
        return {each.get("observedGeneration") for each in (status, *status["conditions"])}


def test_a_generation_is_observed_only_when_the_kubelet_of_the_delegate_has_seen_it():
    pair = Pair()
    assert pair.show_generations() == {2}

    pair.resize_proxy("300m")
    assert pair.show_generations() == {2}

    pair.delegate["metadata"] = pair.build_delegate()["metadata"] | {"generation": 2}
    assert pair.show_generations() == {2}

    pair.delegate["status"]["observedGeneration"] = 2
    assert pair.show_generations() == {3}


def test_a_kubelet_without_generations_leaves_the_generation_of_a_proxy_unobserved():
    pair = Pair()
    del pair.delegate["status"]["observedGeneration"]

    assert pair.show_generations() == {None}


def test_the_resize_conditions_of_a_proxy_end_with_those_of_its_delegate():
    pair = Pair()
    conditions = pair.delegate["status"]["conditions"]
    conditions.append({"type": "PodResizeInProgress", "status": "True"})
    assert "PodResizeInProgress" in str(pair.show())

    conditions.pop()

    assert "PodResizeInProgress" not in str(pair.show())


def test_a_proxy_shows_its_earlier_resources_until_a_resize_to_less_is_complete():
    pair = Pair()
    pair.show()
    pair.resize_proxy("100m")
    assert pair.show()["containerStatuses"][0]["resources"] == cpu("200m")

    pair.main["resources"] = cpu("100m")

    assert pair.show()["containerStatuses"][0]["resources"] == cpu("100m")


@pytest.mark.parametrize(
    "claimed", [{"cpu": "64"}, {"cpu": "-1"}, {"cpu": "200m", "memory": "1Ti"}]
)
def test_a_target_cannot_use_up_the_quota_of_a_source_through_the_status(claimed):
    pair = Pair()
    pair.main |= {"resources": {"requests": claimed, "limits": claimed}}
    pair.main["allocatedResources"] = claimed

    [shown] = pair.show()["containerStatuses"]

    assert (shown["resources"], shown["allocatedResources"]) == (cpu("200m"), {"cpu": "200m"})


def test_a_proxy_shows_pod_level_resources_within_its_own_spec():
    pair = Pair()
    pair.proxy["spec"]["resources"] = pair.delegate["spec"]["resources"] = cpu("1")
    pair.delegate["status"] |= {"resources": cpu("500m"), "allocatedResources": {"cpu": "9"}}

    status = pair.show()

    assert (status["resources"], status["allocatedResources"]) == (cpu("500m"), {"cpu": "1"})


@pytest.mark.parametrize("declared", [{}, {ZONE: "wished"}])
def test_a_proxy_gets_the_zone_of_its_delegate_and_keeps_it_out_of_the_users_pod(declared):
    pair = Pair(declared)
    pair.delegate["metadata"]["labels"][ZONE] = "b"

    pair.show()

    assert pair.proxy["metadata"]["labels"] == {ZONE: "b"}
    assert ZONE not in reconstruct_user_pod(decode(pair.proxy), KEYS).text


def test_a_target_can_set_no_other_label_and_no_invalid_zone():
    pair = Pair()
    pair.show()
    observed = observe_delegate(decode(pair.delegate), "u.1", KEYS)
    status = json.loads(bytes(observed.status)) | {"nodeLabels": {"app": "db", ZONE: "a b"}}
    forged = msgspec.structs.replace(observed, status=msgspec.Raw(json.dumps(status).encode()))

    assert build_proxy_status_patch(decode(pair.proxy), forged, KEYS, at="t") is None


def test_a_new_address_of_the_virtual_node_is_shown_only_with_other_changes():
    pair = Pair()
    assert pair.show(host_ip="10.0.0.1")["hostIPs"] == [{"ip": "10.0.0.1"}]
    assert pair.build_patch(host_ip="10.0.0.2") is None

    pair.main["restartCount"] = 1
    status = pair.show(host_ip="10.0.0.2")

    assert (status["hostIP"], status["hostIPs"]) == ("10.0.0.2", [{"ip": "10.0.0.2"}])


def test_a_proxy_shows_volume_mounts_that_are_not_in_the_log():
    token = {"name": "token", "mountPath": TOKEN_PATH, "readOnly": True}
    pair = Pair(volumeMounts=[token, {"name": "data", "mountPath": "/data", "subPath": "a"}])

    assert pair.show()["containerStatuses"][0]["volumeMounts"] == [
        token | {"recursiveReadOnly": "Disabled"},
        {"name": "data", "mountPath": "/data"},
    ]


@pytest.mark.parametrize("is_outdated", [True, False])
def test_a_debug_container_says_so_if_an_older_agent_ignores_it(is_outdated):
    pair = Pair()
    pair.proxy["spec"]["ephemeralContainers"] = [{"name": "debug", "image": "i"}]
    if is_outdated:
        del pair.delegate["metadata"]["annotations"][KEYS.spec_digest_annotation]

    assert ("upgrade the mcs agent" in str(pair.show())) is is_outdated
