"""`mcs ask` admits pods as their source cluster would, with the other objects of the input."""

import pytest

from mcs.events.constraints import Taint
from mcs.events.decisions import DEFAULT_POLICY
from mcs.events.observations import ObjectObserved
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.names import NAMESPACE_LABEL
from tests.log_builder import pod
from tests.planning.ask.manifests import (
    ELECT,
    KEYS,
    deployment,
    federation,
    gang,
    get_reasons,
    job,
    manifest,
    node,
    nodes,
    submit,
    submit_one,
)

HIGH = manifest("scheduling.k8s.io/v1", "PriorityClass", "high", value=10)
USES_HIGH = {"priorityClassName": "high"}
TAINTED = {"taints": (Taint(key="team", effect="NoSchedule"),)}


def two_clusters():
    return federation(a=nodes(1, cpu=2), b=nodes(1, cpu=8))


def with_metadata(item, **fields):
    return {**item, "metadata": {**item["metadata"], **fields}}


def namespace(**labels):
    return with_metadata(manifest("v1", "Namespace", "team"), labels=labels)


@pytest.mark.parametrize(
    ("workload", "reason"),
    [
        (job(3, annotations={}, cpu=1), "spec.template.metadata.annotations lacks"),
        (job(3, annotations={KEYS.elect_annotation: "false"}, cpu=1), "is 'false'"),
        (job(3, annotations={"multicluster.admiralty.io/elekt": ""}, cpu=1), "did you mean"),
        (job(3, annotations={KEYS.clustername_annotation: "b"}, cpu=1), "does nothing without"),
        (job(3, annotations={**gang(3), KEYS.elect_annotation: "no"}, cpu=1), "is 'no'"),
        (
            with_metadata(job(3, annotations={}, cpu=1), annotations=ELECT),
            "in spec.template.metadata.annotations",
        ),
        (with_metadata(job(3, cpu=1), namespace="other"), f"{NAMESPACE_LABEL}=enabled"),
        (job(3, spec={"nodeName": "n0"}, cpu=1), "spec.nodeName"),
    ],
)
def test_pods_that_are_not_elected_are_judged_in_their_source(workload, reason):
    result = submit_one(two_clusters(), workload)

    assert (result.answer, result.starts, result.is_elected) == ("waits", {"a": 2}, False)
    assert get_reasons(result).keys() == {"a"}
    assert reason in result.notes[0]


def test_pods_without_the_annotation_can_be_assumed_to_be_elected():
    result = submit_one(two_clusters(), job(annotations={}, cpu=4), assume_elected=True)
    assert result.starts == {"b": 1}


@pytest.mark.parametrize(
    ("scope", "workload", "starts"),
    [
        ("jobs", job(annotations={}, cpu=4), {"b": 1}),
        ("jobs", deployment(annotations={}, cpu=4), {}),
        ("all", deployment(annotations={}, cpu=4), {"b": 1}),
        ("all", job(annotations={KEYS.elect_annotation: "false"}, cpu=4), {}),
    ],
)
def test_the_reported_label_of_a_namespace_elects_its_pods(scope, workload, starts):
    state = two_clusters()
    event = ObjectObserved(
        kind="Namespace", name="default", namespace="default", value=f"ALL;baseline;elect={scope}"
    )
    state.objects.observe("a", event, 0, 0)

    assert submit_one(state, workload).starts == starts


@pytest.mark.parametrize(
    ("documents", "answer"),
    [
        ([job(annotations={}, cpu=1)], "starts"),
        ([job(3, annotations={}, cpu=1)], "unknown"),
        ([job(annotations={}, cpu=4)], "unknown"),
        ([job(30, annotations={}, cpu=1)], "waits"),
        ([job(annotations={}, cpu=9)], "never"),
        ([job(annotations={}, cpu=4), manifest("v1", "Namespace", "default")], "never"),
        ([with_metadata(job(3, annotations={}, cpu=1), annotations=ELECT)], "waits"),
    ],
)
def test_with_an_older_log_mcs_cannot_tell_if_the_answer_depends_on_a_label(documents, answer):
    state = two_clusters()
    state.schema = 8
    assert submit(state, *documents).answer == answer


@pytest.mark.parametrize(
    ("domain", "answer"), [("example.com", "starts"), ("multicluster.admiralty.com", "never")]
)
def test_another_domain_elects_pods_unless_it_looks_like_a_misspelling(domain, answer):
    workload = job(annotations={f"{domain}/elect": ""}, cpu=4)
    assert submit(two_clusters(), workload).answer == answer


def test_mcs_cannot_tell_about_a_gang_that_kube_scheduler_would_place():
    workload = job(annotations={}, spec={"schedulingGroup": {"podGroupName": "g"}})
    assert submit_one(two_clusters(), workload).answer == "unknown"


def test_ordinary_pods_ignore_that_mcs_has_cordoned_their_cluster():
    state = two_clusters()
    state.membership.members["a"].cordoned = True
    assert submit_one(state, job(annotations={}, cpu=1)).starts == {"a": 1}


def test_ordinary_pods_take_the_source_before_elected_pods_choose_a_cluster():
    state = federation(a=nodes(1, cpu=8), b=nodes(1, cpu=4))
    report = submit(state, job(cpu=4), job(name="plain", annotations={}, cpu=8))
    assert [each.starts for each in report.answers] == [{"b": 1}, {"a": 1}]


def test_ordinary_gpu_pods_are_spread_over_nodes_although_mcs_would_pack_them():
    state = federation(a=nodes(2, cpu=8, gpu=8))
    state.policy = DEFAULT_POLICY

    report = submit(state, job(2, annotations={}, cpu=2, gpu=1), job(name="large", gpu=8))

    assert [each.answer for each in report.answers] == ["starts", "waits"]


def test_an_ordinary_pod_cannot_select_its_cluster_by_label():
    state = federation(a=[node("n", {"labels": {CLUSTER_NAME_LABEL: "a"}}, cpu=1)])
    spec = {"nodeSelector": {CLUSTER_NAME_LABEL: "a"}}
    assert submit_one(state, job(annotations={}, spec=spec)).answer == "never"


def test_mcs_cannot_tell_about_pods_of_a_source_that_is_lost():
    state = two_clusters()
    state.membership.members["a"].lost = True
    assert submit_one(state, job()).answer == "unknown"


def test_mcs_cannot_tell_about_ordinary_pods_in_a_source_that_is_no_target():
    state = two_clusters()
    state.membership.members["a"].roles = ("source",)

    report = submit(state, job(annotations={}), job(name="elected"))

    assert [each.answer for each in report.answers] == ["unknown", "starts"]


@pytest.mark.parametrize(
    ("other", "pods", "answer"),
    [
        ([node("m", cpu=2)], 2, "starts"),
        ([node("m", {"cordoned": True}, cpu=2)], 2, "starts"),
        ([node("m", TAINTED, cpu=2)], 1, "starts"),
        ([node("m", cpu=2), pod("p", "m", 2000)], 2, "waits"),
        ([node("m", {"ready": False}, cpu=2)], 2, "waits"),
        ([node("l", cpu=2), pod("p", "l", 2000), node("m", cpu="500m")], 3, "never"),
    ],
)
def test_a_daemon_set_needs_room_on_each_matching_node_of_its_source(other, pods, answer):
    state = federation(a=[node("n", cpu=8), *other], b=nodes(3, cpu=8))
    result = submit_one(state, deployment(kind="DaemonSet", cpu=1))
    assert (result.template.pods, result.answer) == (pods, answer)


@pytest.mark.parametrize(("name", "answer"), [("n", "starts"), ("missing", "never")])
def test_a_pod_with_a_node_name_ignores_taints_but_needs_its_node(name, answer):
    state = federation(a=[node("n", TAINTED, cpu=2)], b=[node("missing", cpu=2)])
    assert submit_one(state, job(spec={"nodeName": name})).answer == answer


def test_a_priority_class_in_the_input_exists_only_in_the_source_and_preempts_there():
    state = federation(a=[node("n", cpu=2), pod("p", "n", 2000)], b=nodes(1, cpu=8))

    result = submit_one(state, HIGH, job(spec=USES_HIGH, cpu=2))

    assert (result.starts, result.preempts) == ({"a": 1}, {"a": 1})


def test_the_priority_class_decides_which_new_pod_starts_first():
    workloads = job(cpu=2), job(name="urgent", spec=USES_HIGH, cpu=2)
    report = submit(federation(a=nodes(1, cpu=2)), HIGH, *workloads)
    assert [each.answer for each in report.answers] == ["waits", "starts"]


def test_a_pod_is_refused_if_only_another_cluster_has_its_priority_class():
    high = ObjectObserved(kind="PriorityClass", name="high", value="10")

    result = submit_one(federation(a=[], b=[node("n", cpu=2), high]), job(spec=USES_HIGH))

    assert result.answer == "never"
    assert "PriorityClass high of a" in get_reasons(result)["b"]


@pytest.mark.parametrize("annotations", [ELECT, {}])
def test_a_runtime_class_in_the_input_adds_its_overhead_once(annotations):
    overhead = {"podFixed": {"cpu": "1"}}
    sandbox = manifest("node.k8s.io/v1", "RuntimeClass", "kata", handler="k", overhead=overhead)
    workload = job(6, annotations=annotations, spec={"runtimeClassName": "kata"}, cpu=1)
    assert submit_one(federation(a=nodes(1, cpu=6)), sandbox, workload).starts == {"a": 3}


@pytest.mark.parametrize(
    ("labels", "workload", "is_elected"),
    [
        ({}, job(), False),
        ({NAMESPACE_LABEL: "enabled"}, job(), True),
        ({NAMESPACE_LABEL: "enabled", KEYS.elect_annotation: "jobs"}, job(annotations={}), True),
        (
            {NAMESPACE_LABEL: "enabled", KEYS.elect_annotation: "jobs"},
            deployment(annotations={}),
            False,
        ),
        (
            {NAMESPACE_LABEL: "enabled", KEYS.elect_annotation: "all"},
            deployment(annotations={}),
            True,
        ),
    ],
)
def test_a_namespace_in_the_input_enables_and_elects_its_pods(labels, workload, is_elected):
    documents = namespace(**labels), with_metadata(workload, namespace="team")
    result = submit_one(two_clusters(), *documents)
    assert (result.starts, result.is_elected) == ({"a": 1}, is_elected)


def test_only_referenced_objects_outside_the_input_are_assumed_to_exist():
    volumes = [
        {"name": "a", "configMap": {"name": "inside"}},
        {"name": "b", "secret": {"secretName": "outside"}},
        {"name": "c", "persistentVolumeClaim": {"claimName": "data"}},
    ]
    objects = manifest("v1", "ConfigMap", "inside"), manifest("v1", "PersistentVolumeClaim", "data")

    result = submit_one(two_clusters(), *objects, job(spec={"volumes": volumes}, cpu=1))

    assert result.starts == {"a": 1}
    assumption, location = result.notes
    assert assumption == "this assumes that a has Secret outside"
    assert location.startswith("the data of claim data would stay in a")


@pytest.mark.parametrize(
    ("spec", "caveat"),
    [
        ({"schedulingGates": [{"name": "example.com/quota"}]}, "gate example.com/quota"),
        ({"schedulerName": "volcano"}, "scheduler volcano"),
        ({"resourceClaims": [{"name": "g", "resourceClaimTemplateName": "t"}]}, "Add that object"),
        ({"resourceClaims": [{"name": "g", "resourceClaimName": "c"}]}, "ResourceClaim c"),
    ],
)
def test_a_setting_whose_effect_is_not_in_the_log_makes_the_answer_unknown(spec, caveat):
    result = submit_one(two_clusters(), job(spec=spec))

    assert result.answer == "unknown"
    assert caveat in result.caveats[0]


def test_pods_with_the_gate_of_a_load_balancer_start_only_in_their_source():
    gates = [{"conditionType": "cloud.google.com/load-balancer-neg-ready"}]

    result = submit_one(two_clusters(), job(3, spec={"readinessGates": gates}, cpu=1))

    assert (result.answer, result.starts) == ("waits", {"a": 2})
    assert "load balancer" in result.notes[0]
