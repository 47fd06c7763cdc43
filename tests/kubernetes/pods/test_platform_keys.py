"""The values that a cluster's admission or network plugin wrote stay in that cluster."""

import pytest

from mcs.kubernetes.observations import observe_delegate
from mcs.kubernetes.pods.allocated_ids import find_admitted_ids
from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.kubernetes.pods.identity import TOKEN_PATH
from mcs.kubernetes.pods.tokens import build_token_secret
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.names import PodKey
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read

MULTUS = "k8s.v1.cni.cncf.io/networks"
MAIN = {"f:containers": {'k:{"name":"main"}': {"f:name": {}}}}


def build_entry(*annotations, labels=(), spec=None, **fields):
    metadata = {
        "f:annotations": {f"f:{key}": {} for key in annotations},
        "f:labels": {f"f:{key}": {} for key in labels},
    }
    return {"fieldsV1": {"f:metadata": metadata, "f:spec": spec or {}}, **fields}


def build_delegate(entries, annotations=(), token_secret="", **spec):
    metadata = {"annotations": ELECTED | dict.fromkeys(annotations, "x"), "managedFields": entries}
    pod = {"metadata": metadata, "spec": {"containers": [{"name": "main"}], **spec}}
    names = {"source": "c1", "target": "c2", "pod": PodKey("n", "a"), "uid": "u", "name": "d"}
    text = reconstruct_user_pod(as_read(admitted(pod)), KEYS).text
    return build_delegate_manifest(text, keys=KEYS, attempt=1, token_secret=token_secret, **names)


def test_a_target_reports_only_the_annotations_of_users_and_controllers():
    names = ["by-webhook", "changed-by-webhook", "by-node", "by-user", "ovn.kubernetes.io/cidr"]
    metadata = {
        "labels": {KEYS.proxy_uid_label: "u"},
        "annotations": dict.fromkeys(names, "x"),
        "managedFields": [
            build_entry("changed-by-webhook", labels=[KEYS.proxy_uid_label]),
            build_entry("by-node", subresource="status"),
            build_entry("by-user", "ovn.kubernetes.io/cidr"),
        ],
    }

    observed = observe_delegate(as_read({"metadata": metadata}), "u.1", KEYS)

    assert observed.annotations == {"by-user": "x"}


@pytest.mark.parametrize(
    ("key", "writer", "travels"),
    [
        (MULTUS, "user", True),
        (MULTUS, "admission", False),
        ("openshift.io/required-scc", "user", True),
        ("openshift.io/scc", "admission", False),
        ("seccomp.security.alpha.kubernetes.io/pod", "admission", False),
        ("ovn.kubernetes.io/ip_address", "controller", False),
        pytest.param("k8s.ovn.org/pod-networks", "user", False, id="cloned pod"),
        ("vault.hashicorp.com/agent-inject-status", "admission", True),
    ],
)
def test_a_delegate_gets_a_platforms_annotation_only_as_a_users_request(key, writer, travels):
    written = {"user": [], "controller": [], writer: [key]}
    entries = [build_entry(*written["user"], spec=MAIN), build_entry(*written["controller"])]

    assert (key in build_delegate(entries, [key])["metadata"]["annotations"]) == travels


def test_the_selinux_level_and_the_ids_that_a_user_wrote_are_kept():
    context = {"seLinuxOptions": {"level": "s0:c1,c2"}, "fsGroup": 5}
    written = {"f:securityContext": {"f:seLinuxOptions": {"f:level": {}}, "f:fsGroup": {}}}

    spec = build_delegate([build_entry(spec=written)], securityContext=context)["spec"]

    assert spec["securityContext"] == context
    assert not find_admitted_ids(spec, written)


@pytest.mark.parametrize(
    ("user", "names"), [(1337, {"main"}), (1000689999, {"main", "sidecar"}), (0, set())]
)
def test_an_injected_sidecar_keeps_a_fixed_user_id(user, names):
    containers = [
        {"name": "main", "securityContext": {"runAsUser": 1000}},
        {"name": "sidecar", "securityContext": {"runAsUser": user}},
    ]

    assert find_admitted_ids({"containers": containers}, MAIN).keys() == names


@pytest.mark.parametrize("is_lent", [True, False])
def test_openshifts_service_ca_follows_a_lent_account_but_its_registry_token_does_not(is_lent):
    volume = {"name": "kube-api-access-x"}
    sources = [
        {"serviceAccountToken": {"path": "token"}},
        {"configMap": {"name": "openshift-service-ca.crt"}},
    ]

    delegate = build_delegate(
        [build_entry(spec=MAIN)],
        token_secret="tokens" * is_lent,
        containers=[{"name": "main", "volumeMounts": [volume | {"mountPath": TOKEN_PATH}]}],
        volumes=[volume | {"projected": {"sources": sources}}],
        imagePullSecrets=[{"name": "default-dockercfg-x7k2p"}],
    )

    copies = delegate["metadata"]["annotations"].get(KEYS.copies_annotation, "")
    assert ("service-ca" in copies) == ("service-ca" in str(delegate["spec"])) == is_lent
    assert "dockercfg" not in str(delegate)


def test_velero_skips_a_delegate_and_its_tokens():
    delegate = build_delegate([])

    for item in delegate, build_token_secret("tokens", {}, as_read(delegate)):
        assert item["metadata"]["labels"]["velero.io/exclude-from-backup"] == "true"


@pytest.mark.parametrize("token_secret", ["", "tokens"])
def test_only_a_mesh_sidecar_reads_the_name_of_the_delegate(token_secret):
    variable = {"name": "_pod_name", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}
    containers = [{"name": name, "env": [variable]} for name in ("main", "linkerd-proxy")]

    spec = build_delegate([], token_secret=token_secret, containers=containers)["spec"]

    assert [variable in item["env"] for item in spec["containers"]] == [False, True]
