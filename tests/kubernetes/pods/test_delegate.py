import json

import msgspec
import pytest

from mcs.errors import BadManifest
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.ownership import find_delegate_owner
from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.names import Keys, PodKey

KEYS = Keys()
DOMAIN = "multicluster.admiralty.io/"
POD = PodKey(namespace="default", name="a-x1")
TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount"


def delegate(metadata=None, *, target="c2", pod=POD, text=None, **spec):
    return build_delegate_manifest(
        text or json.dumps({"metadata": metadata or {}, "spec": {"hostname": "h"} | spec}),
        keys=KEYS,
        source="c1",
        target=target,
        pod=pod,
        uid="u-1",
        attempt=2,
        name=f"c1-default-{pod.name}",
    )


def spec_of(**spec):
    """Return the delegate's spec, without the host name unless `spec` has one."""
    made = delegate(**spec)["spec"]
    return made if "hostname" in spec else {key: made[key] for key in made if key != "hostname"}


def test_the_labels_of_a_new_delegate_identify_its_source_and_placement():
    made = delegate()

    assert find_delegate_owner(msgspec.convert(made, Pod), KEYS) == ("c1", "u-1.2")
    del (
        made["metadata"]["annotations"][KEYS.mirrored_digests_annotation],
        made["metadata"]["annotations"][KEYS.manifest_digest_annotation],
        made["metadata"]["annotations"][KEYS.spec_digest_annotation],
    )
    assert made["metadata"] == {
        "name": "c1-default-a-x1",
        "namespace": "default",
        "labels": {
            "velero.io/exclude-from-backup": "true",
            "multicluster.admiralty.io/proxy-uid": "u-1",
            "multicluster.admiralty.io/attempt": "2",
            "multicluster.admiralty.io/source": "c1",
        },
        "annotations": {
            "multicluster.admiralty.io/proxypod-namespace": "default",
            "multicluster.admiralty.io/proxypod-name": "a-x1",
        },
    }


def test_a_delegate_keeps_its_labels_in_another_cluster():
    labels = {"app": "web", "pod-template-hash": "5d"}

    assert labels.items() <= delegate({"labels": labels})["metadata"]["labels"].items()


@pytest.mark.parametrize(
    "key",
    [
        "scheduling.x-k8s.io/pod-group",
        "kueue.x-k8s.io/queue-name",
        "kueue.x-k8s.io/workload",
        "yunikorn.apache.org/user.info",
        "scheduling.volcano.sh/queue-name",
        "scheduling.k8s.io/group-name",
        "airflow-worker",
        "kubernetes_executor",
        "kubernetes_pod_operator",
        "kopf.zalando.org/last-handled-configuration",
    ],
)
def test_source_only_labels_and_annotations_are_not_copied_to_a_delegate(key):
    made = delegate({"labels": {key: "a", "app": "web"}, "annotations": {key: "a", "b": "c"}})

    assert key not in made["metadata"]["labels"] | made["metadata"]["annotations"]
    assert made["metadata"]["labels"]["app"] == "web"
    assert made["metadata"]["annotations"]["b"] == "c"


def test_users_cannot_override_the_ownership_labels_of_a_delegate():
    stated = {KEYS.proxy_uid_label: "u-9", KEYS.source_label: "s"}

    assert find_delegate_owner(msgspec.convert(delegate({"labels": stated}), Pod), KEYS) == (
        "c1",
        "u-1.2",
    )


@pytest.mark.parametrize(
    ("name", "stated", "expected"),
    [
        ("web-0", {}, {"hostname": "web-0"}),
        ("x" * 62 + "-tail", {}, {"hostname": "x" * 62}),
        ("web-0", {"hostname": "mine"}, {"hostname": "mine"}),
        ("web-0", {"hostNetwork": True}, {"hostNetwork": True}),
        ("v1.2-a", {}, {"hostnameOverride": "v1.2-a"}),
        ("v1.2-a", {"setHostnameAsFQDN": True}, {"setHostnameAsFQDN": True}),
        ("web-0", {"subdomain": "s"}, {"subdomain": "s", "hostname": "web-0"}),
    ],
)
def test_a_delegate_gets_the_host_name_that_a_kubelet_would_give_the_proxy(name, stated, expected):
    text = json.dumps({"spec": stated})

    assert delegate(text=text, pod=PodKey("default", name))["spec"] == expected


def test_the_generate_name_finalizers_and_uid_of_a_proxy_are_not_copied_to_its_delegate():
    made = delegate(
        {
            "generateName": "a-",
            "finalizers": ["x/y"],
            "uid": "u-1",
        }
    )

    assert set(made["metadata"]) == {"name", "namespace", "labels", "annotations"}


def test_annotations_are_copied_except_those_of_mcs():
    annotations = {
        "a.io/b": "c",
        KEYS.elect_annotation: "",
        KEYS.clustername_annotation: "c2",
        "kubectl.kubernetes.io/last-applied-configuration": "{}",
    }

    made = delegate({"annotations": annotations})["metadata"]["annotations"]

    assert {key for key in made if not key.startswith(DOMAIN)} == {"a.io/b"}
    assert KEYS.elect_annotation not in made


def test_a_delegate_keeps_the_containers_and_scheduling_constraints_of_the_original_pod():
    spec = {
        "containers": [{"name": "c", "image": "i", "env": [{"name": "A", "value": "b"}]}],
        "initContainers": [{"name": "i", "restartPolicy": "Always"}],
        "nodeSelector": {"gpu": "yes"},
        "affinity": {"podAntiAffinity": {}},
        "topologySpreadConstraints": [{"maxSkew": 1}],
        "tolerations": [{"key": "gpu", "operator": "Exists"}],
        "schedulerName": "volcano",
        "serviceAccountName": "robot",
        "priorityClassName": "high",
        "runtimeClassName": "gvisor",
        "terminationGracePeriodSeconds": 7,
        "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}],
    }

    assert spec_of(**spec) == spec


def test_a_delegate_omits_spec_fields_that_the_target_cluster_sets_itself():
    made = spec_of(
        nodeName="n1",
        priority=7,
        preemptionPolicy="Never",
        overhead={"cpu": "1"},
        schedulingGates=[{"name": "kueue"}],
        hostname="h",
    )

    assert made == {"hostname": "h"}


def toleration(key, seconds):
    return {
        "key": f"node.kubernetes.io/{key}",
        "operator": "Exists",
        "effect": "NoExecute",
        "tolerationSeconds": seconds,
    }


def test_a_delegate_keeps_the_users_tolerations_but_not_the_kubernetes_default_tolerations():
    own = toleration("not-ready", 60)

    assert spec_of(tolerations=[toleration("unreachable", 300), own]) == {"tolerations": [own]}
    assert spec_of(tolerations=[toleration("not-ready", 300)]) == {}


def mount(name, path=TOKEN):
    return {"name": name, "mountPath": path}


def test_the_service_account_token_of_the_source_is_removed_from_all_containers_of_a_delegate():
    volumes = [{"name": "kube-api-access-x", "projected": {}}, {"name": "v", "emptyDir": {}}]
    container = {"name": "c", "volumeMounts": [mount("kube-api-access-x"), mount("v", "/v")]}
    alone = {"name": "i", "volumeMounts": [mount("kube-api-access-x")]}

    assert spec_of(volumes=volumes, containers=[container], initContainers=[alone]) == {
        "volumes": [{"name": "v", "emptyDir": {}}],
        "containers": [{"name": "c", "volumeMounts": [mount("v", "/v")]}],
        "initContainers": [{"name": "i"}],
    }


def test_secret_and_projected_volumes_at_the_service_account_token_path_are_removed():
    for kind in ("secret", "projected"):
        container = {"name": "c", "volumeMounts": [mount("t", TOKEN + "/")]}

        assert spec_of(volumes=[{"name": "t", kind: {}}], containers=[container]) == {
            "containers": [{"name": "c"}]
        }


def test_a_delegate_keeps_an_empty_dir_volume_mounted_at_the_service_account_token_path():
    spec = {
        "volumes": [{"name": "v", "emptyDir": {}}],
        "containers": [{"name": "c", "volumeMounts": [mount("v")]}],
    }

    assert spec_of(**spec) == spec


def test_a_delegate_keeps_a_token_volume_that_the_user_mounted_at_a_custom_path():
    spec = {
        "volumes": [{"name": "v", "projected": {"sources": [{"serviceAccountToken": {}}]}}],
        "containers": [{"name": "c", "volumeMounts": [mount("v", "/vault")]}],
    }

    assert spec_of(**spec) == spec


def test_all_mounts_of_a_removed_token_volume_are_removed():
    containers = [
        {"name": "a", "volumeMounts": [mount("t")]},
        {"name": "b", "volumeMounts": [mount("t", "/else")]},
    ]

    made = spec_of(volumes=[{"name": "t", "secret": {}}], containers=containers)

    assert made == {"containers": [{"name": "a"}, {"name": "b"}]}


def test_building_a_delegate_from_an_unreadable_manifest_raises_bad_manifest():
    with pytest.raises(BadManifest):
        build_delegate_manifest(
            "", keys=KEYS, source="c", target="t", pod=POD, uid="u", attempt=0, name="n"
        )


def test_the_users_labels_never_replace_those_of_mcs():
    made = delegate({"labels": {"proxy-uid": "u-9", "source": "s", "attempt": "9"}}, target="c1")

    labels = made["metadata"]["labels"]
    assert len(labels) == 7
    assert (
        labels[KEYS.proxy_uid_label],
        labels[KEYS.source_label],
        labels[KEYS.attempt_label],
    ) == ("u-1", "c1", "2")


@pytest.mark.parametrize(
    "text",
    [
        '{"spec":[]}',
        '{"metadata":{"labels":{"a":1}}}',
        '{"metadata":{"annotations":["a"]}}',
        '{"spec":{"tolerations":[1]}}',
        '{"spec":{"volumes":{"name":"v"}}}',
        '{"spec":{"containers":[{"volumeMounts":7}]}}',
        '{"spec":{"volumes":[{"name":["unhashable"]}]}}',
        '{"spec":{"containers":[{"env":[1],"x":"fieldPath"}],"y":{"fieldPath":1}}}',
        '{"spec":{"topologySpreadConstraints":[{"labelSelector":{},"matchLabelKeys":[[]]}]}}',
        '{"spec":' + "[" * 100_000 + "}",
    ],
)
def test_a_malformed_manifest_is_rejected_i8(text):
    with pytest.raises(BadManifest):
        delegate(text=text, target="c1")


def test_a_delegate_omits_the_scheduling_group_and_workload_ref_fields():
    group = {"schedulingGroup": {"podGroupName": "g"}, "workloadRef": {"name": "w"}}

    assert spec_of(**group, hostname="h") == {"hostname": "h"}
