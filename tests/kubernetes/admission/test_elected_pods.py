import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from mcs.kubernetes.admission.elected_pods import Admitted, Creator, Refused, mutate
from mcs.kubernetes.pods.proxy import restored
from mcs.kubernetes.pods.tolerations import OURS
from mcs.kubernetes.pods.tolerations import is_default as default
from mcs.names import Keys
from tests.kubernetes.proxies import ELECTED, KEYS, admitted

ANN = Creator(username="ann")
GPU = {"key": "gpu", "operator": "Exists", "effect": "NoSchedule"}
NOT_READY = {
    "key": "node.kubernetes.io/not-ready",
    "operator": "Exists",
    "effect": "NoExecute",
    "tolerationSeconds": 300,
}
ACTING = {
    "schedulerName": "volcano",
    "tolerations": [{**NOT_READY, "key": "node.kubernetes.io/unreachable", "tolerationSeconds": 5}],
    "volumes": [{"name": "e", "ephemeral": {"volumeClaimTemplate": {}}}],
}


def pod(*, annotations=ELECTED, metadata=None, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": "a",
            "namespace": "default",
            "annotations": dict(annotations),
            **(metadata or {}),
        },
        "spec": {"schedulerName": "default-scheduler", "containers": [{"name": "c"}], **spec},
    }


def test_an_elected_pod_becomes_a_proxy():
    proxy = admitted(pod(nodeSelector={"gpu": "yes"}, tolerations=[GPU, NOT_READY]))

    assert proxy["metadata"]["finalizers"] == ["multicluster.admiralty.io/delegate"]
    assert proxy["spec"]["schedulerName"] == "mcs"
    assert proxy["spec"]["nodeSelector"] == {"gpu": "yes"}
    assert proxy["spec"]["containers"] == [{"name": "c"}]
    assert proxy["spec"]["tolerations"] == [GPU, NOT_READY, *OURS]
    assert proxy["metadata"]["annotations"] == ELECTED


def test_fields_that_agents_pass_on_undecoded_are_admitted():
    rules = [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]
    written = pod(containers=[{"name": "main", "restartPolicyRules": rules}])
    written["status"] = {"containerStatuses": [{"name": "main"}]}  # get -o yaml | replace --force
    assert admitted(written)["spec"]["containers"] == written["spec"]["containers"]


def test_finalizers_of_others_are_kept():
    proxy = admitted(pod(metadata={"finalizers": ["a.io/b"]}))

    assert proxy["metadata"]["finalizers"] == ["a.io/b", KEYS.finalizer]


def test_what_is_set_aside_is_in_an_annotation():
    proxy = admitted(pod(schedulerName="volcano"))

    assert proxy["metadata"]["annotations"][KEYS.set_aside] == '{"schedulerName":"volcano"}'
    assert admitted(pod(annotations=ELECTED | {KEYS.set_aside: "forged"})) == admitted(pod())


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
def test_other_pods_are_not_touched(untouched):
    assert mutate(untouched, KEYS) == Admitted()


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
def test_a_pod_that_cannot_be_delegated_is_unchanged_with_a_warning(staying, words):
    answer = mutate(staying, KEYS)

    assert answer.operations == ()
    [warning] = answer.warnings
    assert "default/a" in warning
    assert words in warning


def copied(proxy, **metadata):
    """What ``kubectl get -o yaml`` shows of a bound proxy."""
    return {
        **proxy,
        "metadata": {**proxy["metadata"], **metadata},
        "spec": {**proxy["spec"], "nodeName": "mcs-c2"},
    }


def test_a_copy_of_a_proxy_is_elected_again():
    proxy = admitted(pod(**ACTING))

    assert admitted(copied(proxy)) == proxy
    simple = admitted(pod(nodeSelector={"a": "b"}))
    assert admitted(copied(simple, annotations=None)) == simple


def test_a_copy_of_a_pod_that_ran_at_home_has_no_name_of_the_other():
    assert admitted(pod(annotations=ELECTED | {KEYS.delegate_name: "other"})) == admitted(pod())


def test_a_copy_of_a_pod_that_runs_at_home_on_its_node_has_no_name_of_the_other():
    there = {KEYS.delegate_name: "other", KEYS.placement: "u.1"}

    copy = admitted(pod(annotations=ELECTED | there, nodeName="n1"), home="c1")

    assert copy == pod(nodeName="n1")


def test_a_copy_without_what_was_set_aside_is_rejected_with_the_remedy():
    answer = mutate(copied(admitted(pod(**ACTING)), annotations=ELECTED), KEYS)

    assert isinstance(answer, Refused)
    assert "default/a" in answer.message
    assert KEYS.set_aside in answer.message
    assert "--keep-annotations" in answer.message


def test_a_copy_bound_to_a_real_node_becomes_an_ordinary_pod():
    copy = copied(admitted(pod(**ACTING)))
    copy["spec"]["nodeName"] = "n1"

    made = admitted(copy)

    assert made["spec"] == {**pod(**ACTING)["spec"], "nodeName": "n1"}
    assert made["metadata"]["finalizers"] == []


def test_a_change_that_states_the_users_fields_again_changes_nothing():
    proxy = admitted(pod(**ACTING))
    again = {**proxy, "spec": {**proxy["spec"], **ACTING}}

    assert admitted(again, old=proxy) == proxy
    assert mutate(pod(), KEYS, old=pod()) == Admitted()


def test_a_pod_that_waits_still_does_when_its_user_replaces_it():
    """``kubectl replace`` states neither the gate nor the finalizer; it may run elsewhere now."""
    waits = admitted(pod(), home="c1", creator=ANN)

    assert admitted(pod(), old=waits) == waits


def test_a_user_who_removes_only_the_gate_of_mcs_gets_it_back_with_a_warning():
    waits = admitted(pod(), home="c1", creator=ANN)
    opened = {**waits, "spec": pod()["spec"]}

    assert admitted(opened, old=waits) == waits
    [warning] = mutate(opened, KEYS, old=waits).warnings
    assert "default/a keeps the scheduling gate" in warning


@pytest.mark.parametrize("added", [{KEYS.placement: "u.1"}, {KEYS.force_local: "true"}])
def test_the_gate_is_not_restored_for_the_agent_or_for_a_forced_update(added):
    waits = admitted(pod(), home="c1", creator=ANN)
    opened = pod(annotations=waits["metadata"]["annotations"] | added)

    assert mutate(opened, KEYS, old=waits) == Admitted()


def test_an_update_of_a_pod_that_left_its_source_keeps_the_placement_annotation():
    left = copied(admitted(pod(), creator=ANN))
    left["metadata"]["annotations"][KEYS.placement] = ""
    changed = {**left, "spec": {**left["spec"], "activeDeadlineSeconds": 5}}

    assert admitted(changed, old=left) == changed


def test_a_pod_that_becomes_a_proxy_by_a_change_is_elected():
    waiting = pod(annotations={}, schedulerName="mcs")
    changed = pod(annotations={}, schedulerName="mcs", tolerations=list(OURS))

    assert admitted(changed, old=waiting) == admitted(pod())


def test_a_second_call_changes_nothing():
    proxy = admitted(pod(nodeSelector={"gpu": "yes"}, tolerations=[GPU]))

    assert mutate(proxy, KEYS) == Admitted()


def test_a_toleration_with_a_limit_for_unreachable_nodes_is_removed_again():
    proxy = admitted(pod())
    wanted = list(proxy["spec"]["tolerations"])
    proxy["spec"]["tolerations"].append({**NOT_READY, "key": "node.kubernetes.io/unreachable"})

    assert admitted(proxy)["spec"]["tolerations"] == wanted


def test_a_pod_that_names_too_much_for_the_log_is_rejected_by_name():
    many = [{"secretRef": {"name": f"secret-{number}"}} for number in range(1000)]
    greedy = pod(
        metadata={"name": "", "generateName": "job-"}, containers=[{"name": "c", "envFrom": many}]
    )

    answer = mutate(greedy, KEYS, namespace="default")

    assert isinstance(answer, Refused)
    assert answer.code == 413
    assert "default/job-*" in answer.message
    assert "references to other objects" in answer.message


def test_environment_arguments_and_annotations_may_have_any_size():
    large = "x" * 1_000_000
    container = {"name": "c", "args": [large], "env": [{"name": "A", "value": large}]}

    answer = mutate(pod(annotations=ELECTED | {"big": large}, containers=[container]), KEYS)

    assert isinstance(answer, Admitted)


def test_another_domain_gives_other_annotation_keys():
    keys = Keys(domain="mcs.example.org")

    assert mutate(pod(), keys) == Admitted()
    proxy = mutate(pod(annotations={keys.elect: ""}), keys).operations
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
def test_the_users_pod_is_known_from_its_proxy_and_the_answer_is_idempotent(spec, owners):
    original = pod(metadata={"ownerReferences": owners}, **spec)

    proxy = admitted(original)

    assert mutate(proxy, KEYS) == Admitted()
    assert mutate(proxy, KEYS, old=proxy) == Admitted()
    found = restored(proxy["spec"], proxy["metadata"]["annotations"].get(KEYS.set_aside, ""))
    tolerations = found.pop("tolerations", [])
    for item in spec.get("tolerations", ()):
        for_all_taints = {key: value for key, value in item.items() if key != "key"}
        assert default(item) or item in tolerations or for_all_taints in tolerations
    wanted = {key: original["spec"][key] for key in original["spec"].keys() - {"tolerations"}}
    assert {"schedulerName": "default-scheduler", **found} == wanted


@pytest.mark.parametrize(
    ("stated", "words"),
    [
        ({KEYS.group: "g", KEYS.group_size: "0"}, "use a whole number from 1 to 10000"),
        ({KEYS.group: "g"}, f"add annotation {KEYS.group_size}"),
    ],
)
def test_a_pod_with_invalid_group_annotations_is_rejected_by_name(stated, words):
    answer = mutate(pod(annotations=ELECTED | stated), KEYS)

    assert isinstance(answer, Refused)
    assert answer.code == 422
    assert "default/a" in answer.message
    assert words in answer.message


def test_group_annotations_of_other_pods_are_not_checked():
    assert mutate(pod(annotations={KEYS.group_size: "0"}), KEYS) == Admitted()


def test_a_pod_of_a_group_is_admitted():
    stated = {KEYS.group: "g", KEYS.group_size: "3"}
    answer = mutate(pod(annotations=ELECTED | stated), KEYS)

    assert answer.warnings == ()


def test_a_kubernetes_group_without_a_size_is_admitted_with_a_warning():
    group = {"schedulingGroup": {"podGroupName": "workers-0"}}

    [warning] = mutate(pod(**group), KEYS).warnings

    assert "default/a" in warning
    assert "'workers-0'" in warning
    assert KEYS.group_size in warning
    assert mutate(pod(annotations=ELECTED | {KEYS.group_size: "2"}, **group), KEYS).warnings == ()


@pytest.mark.parametrize("value", ["false", "False", " no ", "off", "0"])
def test_an_annotation_that_says_no_means_no(value):
    declined = {KEYS.elect: value}

    assert mutate(pod(annotations=declined), KEYS) == Admitted()
    proxy = admitted(pod(nodeSelector={"a": "b"}))
    copy = {**proxy, "metadata": {**proxy["metadata"], "annotations": declined}}
    assert admitted(copy)["spec"] == {"containers": [{"name": "c"}], "nodeSelector": {"a": "b"}}


@pytest.mark.parametrize("value", ["", "true", "yes", "1", "c2"])
def test_any_other_value_elects(value):
    assert admitted(pod(annotations={KEYS.elect: value}))["spec"]["schedulerName"] == "mcs"
