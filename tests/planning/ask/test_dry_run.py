"""Tests of the dry run behind `mcs ask`, which checks whether new pods would start now."""

import pytest
import yaml

from mcs.errors import BadSettings
from mcs.events.decisions import GroupIncomplete, Policy
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import ObjectObserved
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.names import Keys
from mcs.planning.ask.dry_run import dry_run_pods
from mcs.planning.ask.report import convert_dry_run_to_json
from mcs.planning.ask.results import AskResult, DryRunResult
from mcs.planning.ask.source_cluster import SourceCluster, list_possible_sources
from mcs.planning.engine import create_empty_federation
from mcs.planning.workload import ClusterDefinition
from mcs.planning.workloads.discovery import find_workloads
from mcs.planning.workloads.documents import parse_objects
from mcs.planning.workloads.rules import ManifestIndex
from tests.docs.pages import blocks, read_page
from tests.log_builder import pod
from tests.planning.ask.manifests import federation, node

KEYS = Keys()
PRICES = {"aws": 4, "gcp": 9, "onprem": 3}
CORES = {"aws": 4, "gcp": 64, "onprem": 2}
POOL = NodePoolObserved(name="big", nodes=0, limit=1, allocatable={"cpu": 8000, "pods": 110})


def job(pods=1, annotations=None, **requests):
    """Return the pod templates of a Job with the given parallelism, annotations and requests."""
    named = {"gpu": "nvidia.com/gpu"}
    asked = {named.get(key, key): value for key, value in requests.items()}
    main = {"name": "main", "resources": {"requests": asked}}
    template = {"metadata": {"annotations": annotations or {}}, "spec": {"containers": [main]}}
    spec = {"parallelism": pods, "template": template}
    made = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"}, "spec": spec}
    return find_workloads([made]).templates


def ask(state, templates, source="a", objects=None) -> DryRunResult:
    """Dry-run a single pod template, and return its result."""
    (answer,) = dry_run_pods(
        state, templates, SourceCluster(state, source, objects, assume_elected=True)
    )
    return answer


def test_a_dry_run_starts_as_many_pods_in_each_cluster_as_fit_there():
    state = federation(a=[node("n", cpu=2)], b=[node("n", cpu=3)])
    answer = ask(state, job(5, cpu=1))
    assert answer.starts == {"a": 2, "b": 3}
    assert not answer.waiting_pod_count


def test_a_dry_run_suggests_smaller_resource_requests_for_a_pod_that_does_not_fit():
    state = federation(a=[node("n", cpu=8, gpu=2)], b=[node("n", cpu=8, gpu=4)])
    answer = ask(state, job(1, cpu=1, gpu=8))
    assert (answer.waiting_pod_count, answer.could_ever_run) == (1, False)
    assert answer.suggested_requests == {"cpu": 1000, "nvidia.com/gpu": 4}
    again = ask(state, job(1, cpu=1, gpu=4))
    assert again.starts == {"b": 1}


def test_suggested_requests_let_all_pods_of_the_template_start():
    state = federation(a=[node("n", cpu=64, gpu=8)])
    answer = ask(state, job(4, cpu=1, gpu=8))
    assert (dict(answer.starts), answer.waiting_pod_count, answer.could_ever_run) == (
        {"a": 1},
        3,
        True,
    )
    assert answer.suggested_requests == {"cpu": 1000, "nvidia.com/gpu": 2}


def test_a_pinned_pod_is_considered_only_for_its_cluster():
    state = federation(a=[node("n", cpu=1)], b=[node("n", cpu=9)])
    pinned = {KEYS.elect_annotation: "", KEYS.clustername_annotation: "a"}
    answer = ask(state, job(1, pinned, cpu=2))
    assert answer.waiting_pod_count
    assert not answer.could_ever_run
    texts = {row.cluster: row.verdict for row in answer.verdicts}
    assert texts["b"].reason == "pinned-elsewhere"


def test_a_pod_group_starts_completely_or_not_at_all():
    group = {KEYS.elect_annotation: "", KEYS.group_annotation: "g", KEYS.group_size_annotation: "3"}
    state = federation(a=[node("n", cpu=2)], b=[node("n", cpu=2)])
    answer = ask(state, job(3, group, cpu=1))
    assert (answer.starts, answer.waiting_pod_count) == ({}, 3)
    assert answer.suggested_requests == {"cpu": 600}


def test_no_smaller_requests_are_suggested_for_an_incomplete_group():
    group = {KEYS.elect_annotation: "", KEYS.group_annotation: "g", KEYS.group_size_annotation: "3"}
    answer = ask(federation(a=[node("n", cpu=9)]), job(2, group, cpu=3))
    assert (answer.waiting_pod_count, answer.group, answer.suggested_requests) == (
        2,
        GroupIncomplete(size=3),
        None,
    )


def test_a_dry_run_starts_all_pods_of_a_group_even_if_they_exceed_its_declared_size():
    group = {KEYS.elect_annotation: "", KEYS.group_annotation: "g", KEYS.group_size_annotation: "3"}
    answer = ask(federation(a=[node("n", cpu=9)]), job(5, group, cpu=1))
    assert (answer.starts, answer.waiting_pod_count) == ({"a": 5}, 0)


def test_a_high_priority_pod_would_start_by_preempting_others():
    urgent = ObjectObserved(kind="PriorityClass", name="urgent", value="1000")
    busy = [pod(f"p{n}", "n", 1000, priority=n) for n in range(4)]
    state = federation(a=[node("n", cpu=4), urgent, *busy], b=[node("n", cpu=1), urgent])
    (template,) = job(3, cpu=1)
    template = template._replace(spec={**template.spec, "priorityClassName": "urgent"})

    answer = ask(state, [template])

    assert (answer.starts, answer.preempts, answer.waiting_pod_count) == (
        {"a": 2, "b": 1},
        {"a": 2},
        0,
    )
    (data,) = convert_dry_run_to_json(AskResult(answers=[answer], source="a"))
    assert data["preempts"] == {"a": 2}
    assert data["text"] == (
        "would start now: 2 in a, 1 in b; would preempt lower-priority pods: 2 in a"
    )


def test_capacity_reserved_for_earlier_pods_is_not_available():
    state = federation(a=[node("n", cpu=2)])
    assert ask(state, job(1, cpu=2)).starts == {"a": 1}
    assert ask(state, job(2, cpu=1)).waiting_pod_count == 2


def test_a_dry_run_places_thousands_of_pods():
    state = federation(a=[node(f"n{i}", cpu=64, pods=100) for i in range(60)])
    assert ask(state, job(5000, cpu="100m")).starts == {"a": 5000}


def test_an_unknown_source_cluster_is_rejected():
    state = federation(a=[node("n", cpu=1)])
    assert list_possible_sources(state) == ["a"]
    with pytest.raises(BadSettings, match="'x' is not a source cluster: use one of a"):
        list_possible_sources(state, "x")


def test_a_pod_that_needs_a_new_node_counts_as_waiting():
    state = federation(a=[node("n", cpu=1), POOL])

    answer = ask(state, job(2, cpu=3))

    assert (answer.starts, answer.scale_ups, answer.waiting_pod_count) == ({}, {("a", "big"): 2}, 2)
    assert not answer.verdicts


def test_templates_with_the_same_name_produce_different_pods():
    state = federation(a=[node("n", cpu=3)])
    first, second = (job(2, cpu=1)[0]._replace(metadata={"namespace": "default"}) for _ in "ab")

    answers = dry_run_pods(state, [first, second], SourceCluster(state, "a"))

    assert [answer.starts for answer in answers] == [{"a": 2}, {"a": 1}]


def test_a_dry_run_reports_that_a_pod_could_run_later_if_its_node_pool_cannot_scale_up_yet():
    joined = [ClusterDefinition(name="a", nodes=(POOL,))]
    later = create_empty_federation(joined, Policy(grow_after_s=60))
    answer = ask(later, job(1, cpu=3))
    assert (answer.waiting_pod_count, answer.scale_ups, answer.could_ever_run) == (1, {}, True)

    answer = ask(federation(a=[POOL]), job(5, cpu=3))
    assert (answer.waiting_pod_count, answer.scale_ups, answer.could_ever_run) == (
        5,
        {("a", "big"): 2},
        True,
    )
    assert not ask(federation(a=[POOL]), job(1, cpu=9)).could_ever_run


def test_pods_can_use_a_service_account_from_the_same_manifests():
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "build"}}
    template = job(1, cpu=1)[0]
    template = template._replace(spec={**template.spec, "serviceAccountName": "build"})
    assert not ask(
        federation(a=[node("n", cpu=2)], b=[node("n", cpu=9)]), [template]
    ).could_ever_run

    for documents in [account], [None, {"kind": "List", "items": [account]}]:
        state = federation(a=[node("n", cpu=2)], b=[node("n", cpu=9)])
        objects = ManifestIndex(parse_objects(documents, "default"))
        assert ask(state, [template], objects=objects).starts == {"a": 1}


def test_device_requests_come_from_claim_templates_in_the_same_manifests():
    name = "deviceclass.resource.kubernetes.io/gpu"
    request = {"name": "r", "exactly": {"deviceClassName": "gpu"}}
    claims = {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaimTemplate",
        "metadata": {"name": "one-gpu"},
        "spec": {"spec": {"devices": {"requests": [request]}}},
    }
    spec = {
        "containers": [{"name": "c", "image": "i"}],
        "resourceClaims": [{"name": "g", "resourceClaimTemplateName": "one-gpu"}],
    }
    pods = {"kind": "Pod", "apiVersion": "v1", "metadata": {"name": "p"}, "spec": spec}
    state = federation(a=[node("n", cpu=2)], b=[node("n", cpu=2, **{name: 1})])

    answer = ask(state, find_workloads([pods, claims]).templates)

    assert answer.starts == {"b": 1}


def priced(policy=None):
    """Create a state whose nodes have the `price` labels in `PRICES` and the cores in `CORES`."""
    clusters = []
    for name, price in PRICES.items():
        machine = node("n", cpu=CORES[name])
        machine.labels.update({CLUSTER_NAME_LABEL: name, "price": str(price)})
        clusters.append(ClusterDefinition(name=name, nodes=(machine,)))
    return create_empty_federation(clusters, policy or Policy())


def test_the_documented_affinity_example_prefers_a_cluster_and_limits_the_price():
    examples = blocks("workloads/choose-clusters.md", "yaml")
    (rules,) = (text.replace("kind-c1", "onprem") for text in examples if "nodeAffinity" in text)
    (template,) = job(7, cpu=1)
    chosen = template._replace(spec={**template.spec, **yaml.safe_load(rules)})

    assert ask(priced(), [template], "gcp").starts == {"gcp": 7}
    answer = ask(priced(), [chosen], "gcp")
    assert (answer.starts, answer.waiting_pod_count) == ({"onprem": 2, "aws": 4}, 1)


def test_the_cheapest_policy_fills_clusters_in_order_of_price():
    page = read_page("reference/scheduling-rules.md")
    assert "| `cheapest` | The cluster with the lowest `price`" in page

    found = ask(priced(Policy(score="cheapest")), job(7, cpu=1), "gcp").starts
    assert found == {"onprem": 2, "aws": 4, "gcp": 1}
