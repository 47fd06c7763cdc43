import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from mcs.admission.elected_pods import (
    PodAdmission,
    PodRefusal,
    RequestingUser,
    admit_pod,
)
from mcs.kubernetes.pods.proxy import restore_user_spec
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.kubernetes.pods.tolerations import is_default_toleration as default
from mcs.names import Keys
from tests.admission.reviewed_pods import pod
from tests.kubernetes.proxies import ELECTED, KEYS, admitted

ANN = RequestingUser(username="ann")
GPU = {"key": "gpu", "operator": "Exists", "effect": "NoSchedule"}
NOT_READY = {
    "key": "node.kubernetes.io/not-ready",
    "operator": "Exists",
    "effect": "NoExecute",
    "tolerationSeconds": 300,
}
SET_ASIDE_FIELDS = {
    "schedulerName": "volcano",
    "tolerations": [{**NOT_READY, "key": "node.kubernetes.io/unreachable", "tolerationSeconds": 5}],
    "volumes": [{"name": "e", "ephemeral": {"volumeClaimTemplate": {}}}],
}


def test_an_elected_pod_becomes_a_proxy():
    proxy = admitted(pod(nodeSelector={"gpu": "yes"}, tolerations=[GPU, NOT_READY]))

    assert proxy["metadata"]["finalizers"] == ["multicluster.admiralty.io/delegate"]
    assert proxy["spec"]["schedulerName"] == "mcs"
    assert proxy["spec"]["nodeSelector"] == {"gpu": "yes"}
    assert proxy["spec"]["containers"] == [{"name": "c"}]
    assert proxy["spec"]["tolerations"] == [GPU, NOT_READY, *PROXY_TOLERATIONS]
    assert proxy["metadata"]["annotations"] == ELECTED


def test_a_pod_with_restart_policy_rules_and_container_statuses_is_admitted():
    rules = [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]
    written = pod(containers=[{"name": "main", "restartPolicyRules": rules}])
    # `kubectl get -o yaml | kubectl replace --force` creates a pod that has a status.
    written["status"] = {"containerStatuses": [{"name": "main"}]}
    assert admitted(written)["spec"]["containers"] == written["spec"]["containers"]


def test_finalizers_of_other_controllers_are_kept():
    proxy = admitted(pod(metadata={"finalizers": ["a.io/b"]}))

    assert proxy["metadata"]["finalizers"] == ["a.io/b", KEYS.proxy_finalizer]


def test_the_webhook_saves_the_original_scheduler_name_in_an_annotation_that_users_cannot_forge():
    proxy = admitted(pod(schedulerName="volcano"))

    assert (
        proxy["metadata"]["annotations"][KEYS.removed_fields_annotation]
        == '{"schedulerName":"volcano"}'
    )
    assert admitted(
        pod(annotations=ELECTED | {KEYS.removed_fields_annotation: "forged"})
    ) == admitted(pod())


@pytest.mark.parametrize(
    "untouched",
    [
        pod(annotations={}),
        pod(annotations={"other": "x"}),
        {"metadata": {}, "spec": {}},
        {"metadata": {"annotations": None}},
        {},
    ],
)
def test_pods_that_are_not_elected_are_left_unchanged(untouched):
    assert admit_pod(untouched, KEYS) == PodAdmission()


@pytest.mark.parametrize(
    ("staying", "words"),
    [
        (pod(nodeName="n1"), "node n1"),
        (
            pod(metadata={"ownerReferences": [{"kind": "DaemonSet", "controller": True}]}),
            "DaemonSet",
        ),
    ],
)
def test_an_elected_pod_that_cannot_run_remotely_is_admitted_unchanged_with_a_warning(
    staying, words
):
    answer = admit_pod(staying, KEYS)

    assert answer.operations == ()
    [warning] = answer.warnings
    assert "default/a" in warning
    assert words in warning


def copied(proxy, **metadata):
    """Return a proxy as `kubectl get -o yaml` shows it after it is bound."""
    return {
        **proxy,
        "metadata": {**proxy["metadata"], **metadata},
        "spec": {**proxy["spec"], "nodeName": "mcs-c2"},
    }


def test_a_pod_cloned_from_a_proxy_is_elected_again():
    proxy = admitted(pod(**SET_ASIDE_FIELDS))

    assert admitted(copied(proxy)) == proxy
    simple = admitted(pod(nodeSelector={"a": "b"}))
    assert admitted(copied(simple, annotations=None)) == simple


def test_a_pod_cloned_from_a_local_pod_loses_the_delegate_name_annotation():
    assert admitted(
        pod(annotations=ELECTED | {KEYS.delegate_name_annotation: "other"})
    ) == admitted(pod())


def test_a_bound_pod_cloned_from_a_local_pod_loses_its_placement_annotations():
    there = {KEYS.delegate_name_annotation: "other", KEYS.placement_annotation: "u.1"}

    copy = admitted(pod(annotations=ELECTED | there, nodeName="n1"), home="c1")

    assert copy == pod(nodeName="n1")


def test_a_pod_cloned_from_a_proxy_is_rejected_if_the_saved_original_fields_are_missing():
    answer = admit_pod(copied(admitted(pod(**SET_ASIDE_FIELDS)), annotations=ELECTED), KEYS)

    assert isinstance(answer, PodRefusal)
    assert "default/a" in answer.message
    assert KEYS.removed_fields_annotation in answer.message
    assert "--keep-annotations" in answer.message


def test_a_cloned_proxy_that_is_bound_to_a_real_node_becomes_an_ordinary_pod():
    copy = copied(admitted(pod(**SET_ASIDE_FIELDS)))
    copy["spec"]["nodeName"] = "n1"

    made = admitted(copy)

    assert made["spec"] == {**pod(**SET_ASIDE_FIELDS)["spec"], "nodeName": "n1"}
    assert made["metadata"]["finalizers"] == []


def test_reapplying_the_original_manifest_leaves_a_proxy_unchanged():
    proxy = admitted(pod(**SET_ASIDE_FIELDS))
    again = {**proxy, "spec": {**proxy["spec"], **SET_ASIDE_FIELDS}}

    assert admitted(again, old=proxy) == proxy
    assert admit_pod(pod(), KEYS, old=pod()) == PodAdmission()


def test_the_webhook_restores_the_gate_and_finalizer_that_kubectl_replace_would_remove():
    """`kubectl replace` omits both, but the delegate may already run in another cluster."""
    waits = admitted(pod(), home="c1", creator=ANN)

    assert admitted(pod(), old=waits) == waits


def test_removing_only_the_mcs_scheduling_gate_is_undone_with_a_warning():
    waits = admitted(pod(), home="c1", creator=ANN)
    opened = {**waits, "spec": pod()["spec"]}

    assert admitted(opened, old=waits) == waits
    [warning] = admit_pod(opened, KEYS, old=waits).warnings
    assert "default/a keeps the scheduling gate" in warning


@pytest.mark.parametrize(
    "added", [{KEYS.placement_annotation: "u.1"}, {KEYS.force_local_annotation: "true"}]
)
def test_the_webhook_lets_the_agent_or_a_forced_update_remove_the_scheduling_gate(added):
    waits = admitted(pod(), home="c1", creator=ANN)
    opened = pod(annotations=waits["metadata"]["annotations"] | added)

    assert admit_pod(opened, KEYS, old=waits) == PodAdmission()


def test_the_webhook_keeps_an_empty_placement_annotation_when_a_pod_is_updated():
    left = copied(admitted(pod(), creator=ANN))
    left["metadata"]["annotations"][KEYS.placement_annotation] = ""
    changed = {**left, "spec": {**left["spec"], "activeDeadlineSeconds": 5}}

    assert admitted(changed, old=left) == changed


def test_a_pod_updated_to_have_the_mcs_scheduler_and_proxy_tolerations_is_admitted_as_elected():
    waiting = pod(annotations={}, schedulerName="mcs")
    changed = pod(annotations={}, schedulerName="mcs", tolerations=list(PROXY_TOLERATIONS))

    assert admitted(changed, old=waiting) == admitted(pod())


def test_reinvoking_the_webhook_on_a_proxy_changes_nothing():
    proxy = admitted(pod(nodeSelector={"gpu": "yes"}, tolerations=[GPU]))

    assert admit_pod(proxy, KEYS) == PodAdmission()


def test_a_time_limited_unreachable_toleration_is_removed_from_a_proxy():
    proxy = admitted(pod())
    wanted = list(proxy["spec"]["tolerations"])
    proxy["spec"]["tolerations"].append({**NOT_READY, "key": "node.kubernetes.io/unreachable"})

    assert admitted(proxy)["spec"]["tolerations"] == wanted


def test_the_webhook_rejects_a_pod_that_refers_to_too_many_objects_and_names_the_pod():
    many = [{"secretRef": {"name": f"secret-{number}"}} for number in range(1000)]
    greedy = pod(
        metadata={"name": "", "generateName": "job-"}, containers=[{"name": "c", "envFrom": many}]
    )

    answer = admit_pod(greedy, KEYS, namespace="default")

    assert isinstance(answer, PodRefusal)
    assert answer.code == 413
    assert "default/job-*" in answer.message
    assert "references to other objects" in answer.message


def test_the_webhook_admits_a_pod_with_very_large_env_vars_arguments_and_annotations():
    large = "x" * 1_000_000
    container = {"name": "c", "args": [large], "env": [{"name": "A", "value": large}]}

    answer = admit_pod(pod(annotations=ELECTED | {"big": large}, containers=[container]), KEYS)

    assert isinstance(answer, PodAdmission)


def test_a_custom_domain_changes_the_annotation_keys():
    keys = Keys(domain="mcs.example.org")

    assert admit_pod(pod(), keys) == PodAdmission()
    proxy = admit_pod(pod(annotations={keys.elect_annotation: ""}), keys).operations
    assert proxy[0]["value"] == ["mcs.example.org/delegate"]


VOLUMES = st.sampled_from(
    [
        {"emptyDir": {}},
        {"persistentVolumeClaim": {"claimName": "x"}},
        {"ephemeral": {"volumeClaimTemplate": {}}},
        {"downwardAPI": {"items": []}},
        {"downwardAPI": {"defaultMode": 420}},
    ]
)
SECONDS = st.sampled_from([None, 0, 10, 300])
TOLERATIONS = st.builds(
    lambda key, effect, seconds: {
        "operator": "Exists",
        **({"key": key} if key else {}),
        **({"effect": effect} if effect else {}),
        **({} if seconds is None or effect != "NoExecute" else {"tolerationSeconds": seconds}),
    },
    st.sampled_from(["", "gpu", "node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"]),
    st.sampled_from(["", "NoSchedule", "NoExecute"]),
    SECONDS,
)
CONTAINER = st.fixed_dictionaries(
    {},
    optional={
        "volumeDevices": st.just([{"name": "v0", "devicePath": "/dev/x"}]),
        "resources": st.sampled_from([{"claims": [{"name": "g"}]}, {"requests": {"cpu": "1"}}]),
    },
)
SPECS = st.fixed_dictionaries(
    {
        "containers": st.lists(CONTAINER, min_size=1, max_size=3).map(
            lambda items: [{"name": f"c{i}", **item} for i, item in enumerate(items)]
        )
    },
    optional={
        "volumes": st.lists(VOLUMES, max_size=3).map(
            lambda items: [{"name": f"v{i}", **item} for i, item in enumerate(items)]
        ),
        "tolerations": st.lists(TOLERATIONS, max_size=4),
        "nodeSelector": st.dictionaries(st.sampled_from("ab"), st.just("c")),
        "affinity": st.just({"nodeAffinity": {}}),
        "topologySpreadConstraints": st.just([{"maxSkew": 1}]),
        "resourceClaims": st.just([{"name": "g"}]),
        "schedulingGates": st.just([{"name": "kueue"}]),
    },
)
OWNERS = st.sampled_from([[], [{"kind": "StatefulSet", "controller": True}], [{"kind": "Job"}]])


@given(SPECS, OWNERS)
@example(
    {
        "containers": [{}],
        "tolerations": [
            {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 10},
            {**NOT_READY, "tolerationSeconds": 10},
        ],
    },
    [],
)
def test_the_user_spec_can_be_restored_from_the_proxy_and_admission_is_idempotent(spec, owners):
    original = pod(metadata={"ownerReferences": owners}, **spec)

    proxy = admitted(original)

    assert admit_pod(proxy, KEYS) == PodAdmission()
    assert admit_pod(proxy, KEYS, old=proxy) == PodAdmission()
    found = restore_user_spec(
        proxy["spec"], proxy["metadata"]["annotations"].get(KEYS.removed_fields_annotation, "")
    )
    tolerations = found.pop("tolerations", [])
    for item in spec.get("tolerations", ()):
        for_all_taints = {key: value for key, value in item.items() if key != "key"}
        assert default(item) or item in tolerations or for_all_taints in tolerations
    wanted = {key: original["spec"][key] for key in original["spec"].keys() - {"tolerations"}}
    assert {"schedulerName": "default-scheduler", **found} == wanted


@pytest.mark.parametrize(
    ("stated", "words"),
    [
        (
            {KEYS.group_annotation: "g", KEYS.group_size_annotation: "0"},
            "use a whole number from 1 to 10000",
        ),
        ({KEYS.group_annotation: "g"}, f"add annotation {KEYS.group_size_annotation}"),
    ],
)
def test_the_webhook_rejects_a_pod_with_invalid_group_annotations_and_names_the_pod(stated, words):
    answer = admit_pod(pod(annotations=ELECTED | stated), KEYS)

    assert isinstance(answer, PodRefusal)
    assert answer.code == 422
    assert "default/a" in answer.message
    assert words in answer.message


def test_group_annotations_are_checked_only_on_elected_pods():
    assert admit_pod(pod(annotations={KEYS.group_size_annotation: "0"}), KEYS) == PodAdmission()


def test_a_pod_of_a_group_is_admitted():
    stated = {KEYS.group_annotation: "g", KEYS.group_size_annotation: "3"}
    answer = admit_pod(pod(annotations=ELECTED | stated), KEYS)

    assert answer.warnings == ()


def test_the_webhook_warns_about_a_pod_with_a_scheduling_group_but_no_group_size_annotation():
    group = {"schedulingGroup": {"podGroupName": "workers-0"}}

    [warning] = admit_pod(pod(**group), KEYS).warnings

    assert "default/a" in warning
    assert "'workers-0'" in warning
    assert KEYS.group_size_annotation in warning
    assert (
        admit_pod(
            pod(annotations=ELECTED | {KEYS.group_size_annotation: "2"}, **group), KEYS
        ).warnings
        == ()
    )


@pytest.mark.parametrize("value", ["false", "False", " no ", "off", "0"])
def test_a_false_value_of_the_elect_annotation_opts_out(value):
    declined = {KEYS.elect_annotation: value}

    assert admit_pod(pod(annotations=declined), KEYS) == PodAdmission()
    proxy = admitted(pod(nodeSelector={"a": "b"}))
    copy = {**proxy, "metadata": {**proxy["metadata"], "annotations": declined}}
    assert admitted(copy)["spec"] == {"containers": [{"name": "c"}], "nodeSelector": {"a": "b"}}


@pytest.mark.parametrize("value", ["", "true", "yes", "1", "c2"])
def test_any_other_value_of_the_elect_annotation_elects_the_pod(value):
    assert (
        admitted(pod(annotations={KEYS.elect_annotation: value}))["spec"]["schedulerName"] == "mcs"
    )
