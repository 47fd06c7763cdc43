"""The generator is deterministic, and a default run covers every feature."""

import itertools
import subprocess
import sys
from dataclasses import fields
from pathlib import Path

import pytest

from tests.differential.cases import (
    CLUSTERS,
    SOURCE,
    ClusterSetup,
    Variant,
    Workload,
    list_features,
)
from tests.differential.generator import (
    GATES,
    GROUPS,
    LATE_OBJECTS,
    LATE_TRIGGERS,
    OUTAGES,
    POLICIES,
    WEBHOOKS,
    generate_case,
)
from tests.differential.workloads import KEYS, build_pod

CASES = [generate_case(1, number) for number in range(300)]
WORKLOADS = [case.workload for case in CASES]
SOURCES = [case.clusters[SOURCE] for case in CASES]
TARGETS = [case.clusters[name] for case in CASES for name in CLUSTERS[1:]]


def test_another_process_generates_the_same_case_without_the_earlier_cases():
    program = "from tests.differential.generator import *; print(generate_case(1, 299))"

    output = subprocess.check_output(
        [sys.executable, "-c", program], text=True, cwd=Path(__file__).parents[2]
    )

    assert output == f"{CASES[299]}\n"


def test_another_seed_generates_other_cases():
    assert all(generate_case(2, case.number).clusters != case.clusters for case in CASES)


@pytest.mark.parametrize(
    ("kind", "parts", "constant"),
    [
        (Workload, WORKLOADS, set()),
        (ClusterSetup, SOURCES, {"has_namespace"}),
        (ClusterSetup, TARGETS, set()),
    ],
)
def test_every_feature_occurs(kind, parts, constant):
    used = {name for part in parts for name in list_features(part)}

    assert {field.name for field in fields(kind)} - used == constant


@pytest.mark.parametrize("setups", [SOURCES, TARGETS])
def test_every_webhook_policy_and_autoscaler_occurs(setups):
    assert {each.early_webhook for each in setups} == {"", *WEBHOOKS}
    assert {each.late_webhook for each in setups} == {"", *WEBHOOKS}
    assert {each.policy for each in setups} == {"", *POLICIES}
    assert {each.autoscaler for each in setups} == {
        "",
        "unknown",
        "karpenter",
        "declared",
        "broken",
    }


def test_every_kind_gate_rule_and_outage_occurs():
    assert {each.kind for each in WORKLOADS} == {"Pod", "Job", "Deployment"}
    assert {each.gate for each in WORKLOADS} == {"", *GATES}
    assert {each.rule for each in WORKLOADS} == {"", "pin", "In", "NotIn", "prefer"}
    assert {case.outage for case in CASES} == set(OUTAGES)


def test_every_kind_of_group_and_of_late_object_occurs():
    groups = {(each.group, each.kind) for each in WORKLOADS if each.may_restart}
    late = {(each.late_object, each.late_trigger) for each in WORKLOADS if each.late_object}

    assert groups == set(itertools.product(GROUPS, ("Job", "Deployment")))
    assert late == set(itertools.product(LATE_OBJECTS, LATE_TRIGGERS))


def test_every_pair_of_workload_features_occurs_together():
    names = [field.name for field in fields(Workload)]

    pairs = {pair for each in WORKLOADS for pair in itertools.combinations(list_features(each), 2)}

    assert set(itertools.combinations(names, 2)) - pairs == set()


def test_the_plain_and_the_elected_pod_differ_only_in_the_annotations_of_mcs():
    for case in CASES:
        plain, elected = (build_pod(Variant(case, is_elected)) for is_elected in (False, True))
        annotations = elected["metadata"]["annotations"]

        assert annotations.pop(KEYS.elect_annotation) == ""
        for key in KEYS.clustername_annotation, KEYS.group_annotation, KEYS.group_size_annotation:
            annotations.pop(key, None)
        assert str(elected).replace("elected-", "plain-") == str(plain)
