import json

import msgspec
import pytest

from mcs.errors import BadManifest
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read

MAIN = {"name": "main", "resources": {"requests": {"memory": "1Mi", "cpu": "123m"}}}
FILLED_IN = {
    "priorityClassName": "house-default",
    "imagePullSecrets": [{"name": "house"}],
    "serviceAccountName": "default",
    "nodeSelector": {"sandbox": "yes"},
}


def users(*, written=None, annotations=None, **spec):
    """Return the user's pod for a proxy whose `managedFields` list the fields in `written`."""
    pod = {
        "metadata": {
            "name": "a",
            "namespace": "n",
            "annotations": {**ELECTED, **(annotations or {})},
        },
        "spec": {"containers": [MAIN], **spec},
    }
    if written is not None:
        fields = [{"fieldsV1": {"f:spec": written}}, {"fieldsV1": {"f:status": {}}}]
        pod["metadata"]["managedFields"] = fields
    found = reconstruct_user_pod(as_read(admitted(pod)), KEYS)
    assert found.pod.metadata.name == "a"
    return json.loads(found.text)


def written(*fields, resources=None):
    main = {"f:name": {}, "f:resources": resources or {}}
    return {**{f"f:{field}": {} for field in fields}, "f:containers": {'k:{"name":"main"}': main}}


def test_the_pod_reconstructed_from_a_proxy_equals_the_pod_that_the_user_wrote():
    spec = {"nodeSelector": {"a": "b"}, "schedulerName": "volcano", "hostNetwork": True}

    assert users(**spec) == {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "a", "namespace": "n"},
        "spec": {"containers": [MAIN], **spec},
    }


def test_the_reconstructed_user_pod_omits_annotations_added_by_mcs_kubectl_or_admission():
    notes = {
        "note": "x",
        KEYS.delegate_ips_annotation: "10.0.0.1",
        "kubectl.kubernetes.io/last-applied-configuration": "{}",
        "kubernetes.io/limit-ranger": "x",
    }

    assert users(annotations=notes)["metadata"]["annotations"] == {"note": "x"}


def test_fields_that_admission_plugins_filled_in_are_removed():
    assert users(written=written(), **FILLED_IN)["spec"] == {"containers": [MAIN]}


@pytest.mark.parametrize("field", FILLED_IN)
def test_the_reconstructed_user_pod_keeps_a_field_that_the_user_set_explicitly(field):
    found = users(written=written(field), **FILLED_IN)["spec"]

    assert found == {"containers": [MAIN], field: FILLED_IN[field]}


def test_without_managed_fields_every_field_counts_as_written_by_the_user():
    assert users(**FILLED_IN)["spec"] == {"containers": [MAIN], **FILLED_IN}


def test_requests_that_the_limit_ranger_plugin_added_are_removed_from_the_user_pod():
    ranged = {"kubernetes.io/limit-ranger": "LimitRanger plugin set: cpu request for main"}
    stated = written(resources={"f:requests": {"f:memory": {}}})
    sidecar = {"name": "injected", "resources": {"limits": {"cpu": "1"}}}
    containers = [MAIN, sidecar]

    found = users(written=stated, annotations=ranged, containers=containers)["spec"]

    [main, other] = found["containers"]
    assert main["resources"] == {"requests": {"memory": "1Mi"}}
    # Another webhook injected the sidecar with these limits.
    assert other == sidecar
    found = users(written=stated, containers=containers)["spec"]
    assert found["containers"] == containers


def test_reconstructing_the_user_pod_from_an_invalid_proxy_raises_bad_manifest():
    lost = admitted(
        {"metadata": {"annotations": ELECTED}, "spec": {"resourceClaims": [{"name": "x"}]}}
    )
    del lost["metadata"]["annotations"][KEYS.removed_fields_annotation]

    with pytest.raises(BadManifest):
        reconstruct_user_pod(as_read(lost), KEYS)
    with pytest.raises(BadManifest):
        reconstruct_user_pod(msgspec.convert({}, Pod), KEYS)
