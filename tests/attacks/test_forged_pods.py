"""A delegate is built only from the admitted pod, and ignores data that a user forges."""

import json

from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.names import Keys, PodKey
from tests.kubernetes.proxies import ELECTED, admitted, as_read
from tests.support.pod_states import is_proxy

KEYS = Keys()
HOST = {"name": "host", "hostPath": {"path": "/"}}
ROOT = {"name": "main", "image": "root", "securityContext": {"privileged": True}}
FORGED = {
    "containers": [ROOT],
    "hostPID": True,
    "serviceAccountName": "admin",
    "volumes": [HOST],
    "tolerations": [{"operator": "Exists"}],
}
POD = {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "main", "image": "busybox"}]}}


def delegate(proxy):
    """Return the delegate that a source sends for a proxy, without names and marks of mcs."""
    made = build_delegate_manifest(
        reconstruct_user_pod(as_read(proxy), KEYS).text,
        keys=KEYS,
        source="c1",
        target="c2",
        pod=PodKey("default", "a"),
        uid="u-1",
        attempt=1,
        name="d",
    )
    return made["spec"], made["metadata"]["labels"]


def elected(**metadata):
    annotations = ELECTED | metadata.pop("annotations", {})
    return admitted({**POD, "metadata": {"name": "a", "annotations": annotations, **metadata}})


def test_forged_mcs_annotations_on_a_pod_do_not_change_the_manifest_of_its_delegate():
    honest = delegate(elected())
    saved = {
        KEYS.removed_fields_annotation: json.dumps(FORGED),
        KEYS.key("sourcepod-manifest"): json.dumps(FORGED),
    }
    forged = elected(annotations=saved)
    assert delegate(forged) == honest

    # The user adds the annotations after the pod was admitted.
    forged["metadata"]["annotations"] |= saved

    assert delegate(forged) == honest


def test_a_pod_that_claims_a_daemon_set_as_its_owner_is_not_a_proxy():
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "x", "controller": True}

    assert not is_proxy(as_read(elected(ownerReferences=[owner])))


def test_a_proxys_labels_cannot_forge_the_origin_of_its_delegate():
    proxy = elected()
    proxy["metadata"]["labels"] = {
        KEYS.proxy_uid_label: "victim",
        KEYS.source_label: "c9",
        "app": "x",
    }

    _, labels = delegate(proxy)

    assert labels == {
        "velero.io/exclude-from-backup": "true",
        KEYS.proxy_uid_label: "u-1",
        KEYS.attempt_label: "1",
        KEYS.source_label: "c1",
        "app": "x",
    }
