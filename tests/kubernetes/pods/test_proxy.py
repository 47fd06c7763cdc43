import json

import pytest

from mcs.errors import BadManifest
from mcs.kubernetes.pods.proxy import (
    PLACEHOLDER_CLAIM,
    build_proxy_spec,
    is_proxy_spec,
    restore_user_spec,
    tolerates_virtual_nodes,
)
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS

GPU = {"key": "gpu", "operator": "Exists", "effect": "NoSchedule"}
CLAIM = {"name": "v", "persistentVolumeClaim": {"claimName": "data"}}
EPHEMERAL = {"name": "e", "ephemeral": {"volumeClaimTemplate": {}}}
RESOURCE = {"name": "gpu", "resourceClaimTemplateName": "one-gpu"}


def there_and_back(spec):
    made, aside = build_proxy_spec(spec)
    return restore_user_spec(made, json.dumps(aside))


def test_a_proxy_differs_from_the_user_pod_only_in_scheduler_name_and_tolerations():
    spec = {
        "nodeSelector": {"gpu": "yes"},
        "affinity": {"nodeAffinity": {}},
        "topologySpreadConstraints": [{"maxSkew": 1}],
        "volumes": [CLAIM],
        "containers": [{"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/data"}]}],
        "schedulingGates": [{"name": "kueue"}],
    }

    made, aside = build_proxy_spec(spec)

    assert made == {**spec, "schedulerName": "mcs", "tolerations": list(PROXY_TOLERATIONS)}
    assert aside == {}
    assert there_and_back(spec) == spec


def test_ephemeral_volumes_and_resource_claims_are_replaced_by_placeholders():
    containers = [
        {
            "name": "c",
            "volumeDevices": [{"name": "e", "devicePath": "/dev/x"}],
            "resources": {"claims": [{"name": "gpu"}]},
        }
    ]
    spec = {
        "volumes": [CLAIM, EPHEMERAL],
        "resourceClaims": [RESOURCE],
        "containers": containers,
    }

    made, aside = build_proxy_spec(spec)

    assert made["volumes"] == [
        CLAIM,
        {"name": "e", "persistentVolumeClaim": {"claimName": PLACEHOLDER_CLAIM}},
    ]
    assert made["resourceClaims"] == [{"name": "gpu", "resourceClaimName": PLACEHOLDER_CLAIM}]
    assert made["containers"] == containers
    assert aside == {"volumes": [EPHEMERAL], "resourceClaims": [RESOURCE]}
    assert there_and_back(spec) == spec


def test_a_custom_scheduler_name_is_saved_and_restored():
    assert build_proxy_spec({"schedulerName": "volcano"})[1] == {"schedulerName": "volcano"}
    assert there_and_back({"schedulerName": "volcano"}) == {"schedulerName": "volcano"}
    assert there_and_back({"schedulerName": "default-scheduler"}) == {}


def test_later_changes_to_a_proxy_are_part_of_the_restored_user_spec():
    made, aside = build_proxy_spec({"volumes": [EPHEMERAL], "containers": [{"name": "c"}]})
    made["containers"].append({"name": "istio"})
    made["volumes"].append(CLAIM)
    made["tolerations"].append(GPU)
    made["schedulerName"] = "kueue"

    assert restore_user_spec(made, json.dumps(aside)) == {
        "containers": [{"name": "c"}, {"name": "istio"}],
        "volumes": [EPHEMERAL, CLAIM],
        "tolerations": [GPU],
        "schedulerName": "kueue",
    }


def test_a_forged_annotation_can_restore_only_the_spec_fields_that_the_webhook_replaces():
    made, _ = build_proxy_spec({"containers": [{"name": "c"}], "volumes": [CLAIM, EPHEMERAL]})
    forged = {
        "containers": [{"name": "c", "securityContext": {"privileged": True}}],
        "volumes": [
            {"name": "v", "hostPath": {"path": "/"}},
            {"name": "e", "ephemeral": {"x": 1}, "hostPath": {"path": "/"}},
        ],
        "hostPID": True,
        "serviceAccountName": "admin",
        "nodeSelector": {"a": "b"},
        "tolerations": [{"operator": "Exists"}, GPU],
        "resourceClaims": [RESOURCE],
    }

    assert restore_user_spec(made, json.dumps(forged)) == {
        "containers": [{"name": "c"}],
        "volumes": [CLAIM, {"name": "e", "ephemeral": {"x": 1}}],
    }


@pytest.mark.parametrize("text", ["", "{}", "[]", "{", '{"volumes": 1}', '{"volumes": [1]}'])
def test_restoring_a_placeholder_volume_fails_if_the_original_volume_was_not_saved(text):
    made, _ = build_proxy_spec({"volumes": [EPHEMERAL]})

    with pytest.raises(BadManifest):
        restore_user_spec(made, text)


def test_a_proxy_needs_both_the_mcs_scheduler_name_and_the_proxy_toleration():
    made, _ = build_proxy_spec({})

    assert tolerates_virtual_nodes(made)
    assert is_proxy_spec(made)
    assert tolerates_virtual_nodes({**made, "schedulerName": "other"})
    assert not is_proxy_spec({**made, "schedulerName": "other"})
    assert not is_proxy_spec({**made, "tolerations": []})
    assert not tolerates_virtual_nodes({})
