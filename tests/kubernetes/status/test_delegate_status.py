import json

import msgspec
import pytest

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.status.delegate_status import (
    decode_delegate_status,
    encode_delegate_status,
    extract_delegate_status,
)

STATUS = {
    "phase": "Running",
    "reason": "R",
    "message": "M",
    "startTime": "2026-01-01T00:00:00Z",
    "conditions": [
        {"type": "Ready", "status": "True", "lastTransitionTime": "t", "lastProbeTime": None}
    ],
    "containerStatuses": [
        {
            "name": "c",
            "state": {"terminated": {"exitCode": 3, "message": "out", "reason": "Error"}},
            "lastState": {"terminated": {"exitCode": 1}},
            "ready": True,
            "restartCount": 2,
            "image": "i",
            "imageID": "i@sha",
            "containerID": "containerd://1",
            "started": False,
        }
    ],
    "initContainerStatuses": [{"name": "i", "state": {"running": {"startedAt": "t"}}}],
    "ephemeralContainerStatuses": [{"name": "e", "state": {"waiting": {}}}],
    "podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}],
}
FOREIGN = {
    "qosClass": "Burstable",
    "observedGeneration": 3,
    "resize": "Proposed",
    "nominatedNodeName": "n1",
    "hostIP": "192.168.0.1",
    "hostIPs": [{"ip": "192.168.0.1"}],
}


def as_read(status):
    return msgspec.json.decode(msgspec.json.encode({"status": status}), type=Pod)


def test_the_encoded_status_contains_the_fields_that_a_proxy_mirrors():
    found = json.loads(bytes(encode_delegate_status(extract_delegate_status(as_read(STATUS)))))

    assert found == {
        **STATUS,
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "t"}],
    }


def test_cluster_specific_status_fields_are_omitted_from_the_delegate_observation():
    assert encode_delegate_status(
        extract_delegate_status(as_read(STATUS | FOREIGN))
    ) == encode_delegate_status(extract_delegate_status(as_read(STATUS)))


def test_the_delegate_observation_has_the_resources_of_containers_but_not_their_mounts():
    extra = {"allocatedResources": {"cpu": "1"}, "resources": {}, "volumeMounts": []}
    status = {"containerStatuses": [{"name": "c", **extra}]}

    assert json.loads(bytes(encode_delegate_status(extract_delegate_status(as_read(status))))) == {
        "containerStatuses": [{"name": "c", "allocatedResources": {"cpu": "1"}, "resources": {}}]
    }


def test_a_delegate_status_is_unchanged_by_encoding_and_decoding():
    pod = as_read(STATUS)

    assert decode_delegate_status(
        encode_delegate_status(extract_delegate_status(pod))
    ) == extract_delegate_status(pod)
    assert decode_delegate_status(msgspec.Raw(b"{}")) == extract_delegate_status(Pod())


def test_decoding_an_invalid_delegate_status_raises_a_decode_error():
    with pytest.raises(msgspec.DecodeError):
        decode_delegate_status(msgspec.Raw(b'{"phase": 1}'))


def test_pod_ip_is_used_if_pod_ips_is_missing():
    assert [
        item.ip for item in extract_delegate_status(as_read({"podIP": "10.0.0.9"})).pod_ips
    ] == ["10.0.0.9"]
