"""The pod that writes a result becomes its owner."""

import base64
import json

import pytest

from mcs.admission.result_review import review_argo_task_result

POD = "authentication.kubernetes.io/pod-"


def reviewed(extra):
    request = {"uid": "u", "userInfo": {"username": "a", "extra": extra}, "object": {}}
    status, body = review_argo_task_result(json.dumps({"request": request}).encode())
    assert status == 200
    return json.loads(body)["response"]


def test_the_pod_that_writes_a_task_result_becomes_its_owner():
    answer = reviewed({f"{POD}name": ["c1-ml-step"], f"{POD}uid": ["1-2"]})

    assert answer["allowed"]
    (change,) = json.loads(base64.b64decode(answer["patch"]))
    assert (change["op"], change["path"]) == ("add", "/metadata/ownerReferences")
    assert change["value"] == [
        {"apiVersion": "v1", "kind": "Pod", "name": "c1-ml-step", "uid": "1-2"}
    ]


@pytest.mark.parametrize(
    "extra", [None, {}, {f"{POD}name": ["a"]}, {f"{POD}name": [""]}, {f"{POD}uid": None}]
)
def test_a_task_result_that_was_not_written_by_a_pod_is_left_unchanged(extra):
    assert reviewed(extra) == {"uid": "u", "allowed": True}


@pytest.mark.parametrize("body", [b"", b"[]", b"{}", b"\xff", b'{"request": {}}'])
def test_an_invalid_review_body_gets_status_400(body):
    assert review_argo_task_result(body)[0] == 400
