"""Tests for the checks that concern a target's TenancyPolicy."""

import pytest

from tests.support.installation_facts import joined, problems
from tests.support.observed_objects import rule
from tests.support.volume_reports import profile


@pytest.mark.parametrize(
    ("entry", "text", "is_warning"),
    [
        (rule("c2", problem="bad amount"), "admits no pods: bad amount", False),
        (rule("c7"), "no other cluster", True),
        (rule("ALL", priority_classes=("btach",)), "PriorityClass btach", True),
        (rule("c2", node_pools=("sopt",)), "node pool sopt", True),
        (rule("c2", storage_classes=("*", "fast", "fsat")), "StorageClass fsat", True),
    ],
)
def test_a_mistake_in_the_policy_is_reported(entry, text, is_warning):
    world = joined()
    world.capacity("c1", entry, profile("fast"))

    problem = problems(world)["tenancy-policy"]

    assert (text in problem.text, problem.warning) == (True, is_warning)


def test_a_namespace_that_a_target_will_create_needs_no_label_there():
    world, labels = joined(), {"ci-1": {"multicluster-scheduler": "enabled"}}
    assert "namespace-labels" in problems(world, labels=labels)

    world.capacity("c2", rule(patterns=("ci-*",), max_namespaces=1))

    assert problems(world, labels=labels) == {}
