"""The response to an AdmissionReview has the form that API servers read."""

import base64
import json

from mcs.admission.review_response import encode_review_response


def test_a_response_has_the_uid_of_its_request():
    answer = json.loads(encode_review_response("u", warnings=["careful"]))

    assert (answer["apiVersion"], answer["kind"]) == ("admission.k8s.io/v1", "AdmissionReview")
    assert answer["response"] == {"uid": "u", "allowed": True, "warnings": ["careful"]}


def test_a_patch_is_encoded_as_base64_json():
    operations = [{"op": "remove", "path": "/spec"}]
    response = json.loads(encode_review_response("u", patch=operations))["response"]

    assert response["patchType"] == "JSONPatch"
    assert json.loads(base64.b64decode(response["patch"])) == operations
