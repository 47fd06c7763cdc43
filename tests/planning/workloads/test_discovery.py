"""Unknown kinds, lists, and the limits on a whole manifest."""

import copy
import datetime as dt

import pytest
import yaml

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import (
    build_object,
    build_pod,
    build_pod_template,
    count_pods,
    list_skipped,
    observe_pods,
)

WEB = build_object("Deployment", "web", replicas=2, template=build_pod_template())


@pytest.mark.parametrize(
    ("version", "kind"),
    [("example.com/v1", "Model"), ("batch.volcano.sh/v1alpha1", "Job"), ("apps/v1", "Deploymnet")],
)
def test_an_unknown_kind_is_skipped_even_if_it_looks_like_a_workload(version, kind):
    unknown = {**WEB, "apiVersion": version, "kind": kind}

    assert count_pods(WEB, unknown) == {"Deployment/web": 2}
    assert list_skipped(WEB, unknown).startswith(f"{kind}/web: mcs does not know")


def test_known_kinds_without_pods_are_not_reported_but_remain_available():
    others = [build_object(kind) for kind in ("Service", "ConfigMap", "PodTemplate")]

    contents = find_workloads([None, {"kind": "List", "items": [*others, WEB]}], "ml")

    assert (contents.skipped, contents.notes) == ([], [])
    assert contents.templates[0].metadata["namespace"] == "ml"
    assert contents.objects.find(("", "ConfigMap"), "x", "ml")


@pytest.mark.parametrize(
    ("documents", "message"),
    [
        ([], "no pod"),
        ([build_object("Service")], "no pod"),
        (["just text"], "not a mapping"),
        ([WEB, {"spec": {}}], "object 2 of the manifest: kind is missing"),
        ([{**WEB, "metadata": {"name": "x" * 100_000}}], "more than 253 characters"),
    ],
)
def test_documents_without_valid_workloads_are_refused(documents, message):
    with pytest.raises(BadManifest, match=message):
        find_workloads(documents)


def test_the_pod_limit_applies_to_all_objects_together():
    template = build_pod_template()
    half = [build_object("Deployment", name, replicas=5000, template=template) for name in "ab"]

    assert sum(count_pods(*half).values()) == 10_000
    with pytest.raises(BadManifest, match="the limit is 10,000"):
        find_workloads([*half, build_pod()])


@pytest.mark.parametrize(
    "workload",
    [
        build_object("StatefulSet", replicas=10**9, template=build_pod_template()),
        build_object(
            "LeaderWorkerSet",
            replicas=10**9,
            leaderWorkerTemplate={"workerTemplate": build_pod_template()},
        ),
        build_object(
            "JobSet",
            replicatedJobs=[
                {"replicas": 10**9, "template": {"spec": {"template": build_pod_template()}}}
            ],
        ),
    ],
)
def test_too_many_replicas_are_refused_before_they_are_listed(workload):
    with pytest.raises(BadManifest, match="the limit is 10,000"):
        find_workloads([workload])


@pytest.mark.parametrize(("leaf", "levels"), [(1, 9), ("x" * 2**20, 3)], ids=["values", "text"])
def test_aliases_inside_a_pod_template_count_towards_the_size_limit(leaf, levels):
    value = leaf
    for _ in range(levels):
        value = [value] * 10

    with pytest.raises(BadManifest, match="once its YAML aliases are expanded"):
        find_workloads([build_pod(securityContext=value)])


def test_a_recursive_alias_is_refused():
    with pytest.raises(BadManifest, match="nested too deeply"):
        find_workloads([yaml.safe_load("&a {kind: List, items: [*a]}")])


def test_a_large_template_counts_once_for_each_variant():
    template = build_pod_template(container={"args": ["x" * 2**20]})
    large = build_object(
        "LeaderWorkerSet", replicas=100, leaderWorkerTemplate={"workerTemplate": template}
    )

    with pytest.raises(BadManifest, match="expand to more than 64 MiB"):
        find_workloads([large])


def test_the_number_of_created_claims_is_limited():
    claims = [{"metadata": {"name": f"c{n}"}} for n in range(1000)]
    many = build_object(
        "StatefulSet", replicas=10_000, template=build_pod_template(), volumeClaimTemplates=claims
    )

    with pytest.raises(BadManifest, match="more than 50,000 volume claims"):
        find_workloads([many])


def test_yaml_values_that_json_lacks_are_converted():
    pod = build_pod(nodeSelector={7: dt.date(2026, 1, 1)}, hostname="\ud800", os=16**9999)

    assert observe_pods(pod)[0].constraints.selector == {"7": "2026-01-01"}


def test_the_documents_are_not_modified():
    documents = [build_pod({"limits": {"cpu": 1}}, hostNetwork=True), WEB]
    before = copy.deepcopy(documents)

    observe_pods(*documents)

    assert documents == before


def test_the_pods_of_a_template_share_their_constraints():
    first, second = observe_pods(WEB)

    assert second.constraints is first.constraints
    assert second.uid != first.uid
