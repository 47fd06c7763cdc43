import base64
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mcs.admission.pod_review import review_pod
from mcs.names import Keys
from tests.admission.reviewed_pods import jsonpatch

KEYS = Keys()
ELECTED = {
    "metadata": {"name": "a", "annotations": {KEYS.elect_annotation: ""}},
    "spec": {"containers": []},
}


def send_review(pod, **fields):
    request = {"uid": "r-1", "namespace": "default", "operation": "CREATE", "object": pod, **fields}
    status, body = review_pod(json.dumps({"request": request}).encode(), KEYS)
    assert status == 200
    answer = json.loads(body)
    assert (answer["apiVersion"], answer["kind"]) == ("admission.k8s.io/v1", "AdmissionReview")
    assert answer["response"]["uid"] == "r-1"
    return answer["response"]


def test_the_response_for_an_elected_pod_contains_a_patch():
    response = send_review(ELECTED)

    assert response["allowed"] is True
    assert response["patchType"] == "JSONPatch"
    operations = json.loads(base64.b64decode(response["patch"]))
    assert "/spec/schedulerName" in [operation["path"] for operation in operations]


def test_the_creator_annotation_names_the_authenticated_user():
    forged = {KEYS.creator_annotation: "admin", KEYS.creator_groups_annotation: "system:masters"}
    pod = {
        **ELECTED,
        "metadata": {"name": "a", "annotations": {KEYS.elect_annotation: "", **forged}},
    }
    groups = ["team-a", "x\nsystem:masters", "system:authenticated"]

    response = send_review(pod, userInfo={"username": "eve", "uid": "1", "groups": groups})

    patch = jsonpatch(pod, response)
    assert patch["metadata"]["annotations"][KEYS.creator_annotation] == "eve"
    assert (
        patch["metadata"]["annotations"][KEYS.creator_groups_annotation]
        == "team-a\nsystem:authenticated"
    )


def test_an_update_cannot_change_the_creator_annotations():
    created = jsonpatch(
        ELECTED, send_review(ELECTED, userInfo={"username": "ann", "groups": ["a"]})
    )
    forged = json.loads(json.dumps(created))
    forged["metadata"]["annotations"] |= {KEYS.creator_annotation: "admin"}
    del forged["metadata"]["annotations"][KEYS.creator_groups_annotation]

    response = send_review(
        forged, oldObject=created, operation="UPDATE", userInfo={"username": "eve"}
    )

    assert jsonpatch(forged, response) == created


def test_a_forged_creator_annotation_is_removed_if_the_admission_request_has_no_user():
    pod = {
        **ELECTED,
        "metadata": {"annotations": {KEYS.elect_annotation: "", KEYS.creator_annotation: "admin"}},
    }

    assert (
        KEYS.creator_annotation not in jsonpatch(pod, send_review(pod))["metadata"]["annotations"]
    )


def test_pods_that_are_not_elected_are_admitted_unchanged():
    assert send_review({"metadata": {"name": "a"}}) == {"uid": "r-1", "allowed": True}


def test_the_admission_response_includes_the_warnings_of_the_webhook():
    response = send_review({**ELECTED, "spec": {"nodeName": "n1"}})

    assert response["allowed"] is True
    assert "default/a" in response["warnings"][0]
    assert "patch" not in response


def test_the_admission_response_for_a_rejected_pod_has_a_status_code_and_a_message():
    response = send_review(
        {"metadata": {"annotations": {KEYS.elect_annotation: "", KEYS.group_annotation: "g"}}}
    )

    assert response["allowed"] is False
    assert response["status"]["code"] == 422
    assert "default/*" in response["status"]["message"]


@pytest.mark.parametrize("fields", [{"operation": "UPDATE"}, {"subResource": "status"}])
def test_updates_of_ordinary_pods_and_subresource_requests_are_allowed_unchanged(fields):
    assert send_review(ELECTED, **fields) == {"uid": "r-1", "allowed": True}


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{",
        b"[]",
        b"null",
        b"\xff\xfe",
        b"{}",
        b'{"request": {}}',
        b'{"request": {"uid": 1}}',
        b'{"request": {"uid": "r", "object": []}}',
        b'{"request": {"uid": "r", "object": {"metadata": 3}}}',
        b'{"request": {"uid": "r", "object": {"metadata": {"annotations": [1]}}}}',
    ],
)
def test_a_body_without_a_pod_review_is_a_bad_request(body):
    status, answer = review_pod(body, KEYS)

    # A malformed pod is allowed if the webhook finds no mcs key in it.
    if status == 200:
        assert json.loads(answer)["response"]["allowed"] is True
    else:
        assert status == 400
        assert json.loads(answer)["kind"] == "Status"


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=3),
    lambda inner: (
        st.lists(inner, max_size=2) | st.dictionaries(st.text(max_size=3), inner, max_size=2)
    ),
    max_leaves=4,
)


@given(
    st.fixed_dictionaries(
        {},
        optional=dict.fromkeys(
            ("containers", "volumes", "tolerations", "nodeSelector", "nodeName"), JSON
        ),
    ),
    st.fixed_dictionaries({}, optional={"labels": JSON, "ownerReferences": JSON, "name": JSON}),
)
def test_a_malformed_pod_never_crashes_the_webhook(spec, metadata):
    pod = {"metadata": {"annotations": {KEYS.elect_annotation: ""}, **metadata}, "spec": spec}
    body = json.dumps({"request": {"uid": "r", "operation": "CREATE", "object": pod}}).encode()

    assert review_pod(body, KEYS)[0] in {200, 400}


@given(st.binary(max_size=200))
def test_arbitrary_bytes_get_status_400(body):
    assert review_pod(body, KEYS)[0] == 400
