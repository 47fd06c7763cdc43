"""Tests for the forms in which users name a pod or a workload."""

import pytest

from mcs.errors import BadName
from mcs.names import PodKey
from mcs.query.pods.references import parse_name_argument, parse_pod_argument


def list_meanings(text, namespace=""):
    argument = parse_name_argument(text.split(), namespace, default_namespace="mine")
    return [(each.namespace, each.kind, each.name) for each in argument.meanings]


@pytest.mark.parametrize(
    ("text", "namespace", "meanings"),
    [
        ("a", "", [("mine", "", "a")]),
        ("a", "ml", [("ml", "", "a")]),
        ("pod a", "", [("mine", "", "a")]),
        ("Pods/a", "ml", [("ml", "", "a")]),
        ("po/a.b", "ml", [("ml", "", "a.b")]),
        ("job a", "", [("mine", "job", "a")]),
        ("jobs.batch/a", "ml", [("ml", "jobs.batch", "a")]),
        ("ml/a", "", [("ml", "", "a"), ("mine", "ml", "a")]),
        ("ml/a", "ml", [("ml", "", "a"), ("ml", "ml", "a")]),
        ("pod/a", "", [("pod", "", "a"), ("mine", "", "a")]),
        ("pod/a", "pod", [("pod", "", "a")]),
        ("job/a", "", [("job", "", "a"), ("mine", "job", "a")]),
    ],
)
def test_a_prefix_before_a_slash_is_read_as_a_namespace_and_then_as_a_kind(
    text, namespace, meanings
):
    assert list_meanings(text, namespace) == meanings


@pytest.mark.parametrize("word", ["pod", "job", "jobs", "sts", "RayJob", "rayjobs.ray.io"])
def test_a_prefix_such_as_job_is_more_likely_a_kind_than_a_namespace(word):
    assert parse_name_argument([f"{word}/a"]).likeliest.namespace == "default"
    assert parse_name_argument(["ml/a"]).likeliest.namespace == "ml"


@pytest.mark.parametrize(
    "words", [[], [""], ["/a"], ["a/"], ["a/b/c"], ["pod", "a/b"], ["pod", "a", "b"], ["pod", ""]]
)
def test_a_name_with_an_empty_part_or_too_many_parts_is_rejected(words):
    with pytest.raises(BadName, match="use NAME -n NAMESPACE"):
        parse_name_argument(words)


def test_a_pod_only_command_reads_the_prefix_job_as_a_namespace_and_never_as_a_kind():
    assert parse_pod_argument(["job/a"]).pods == (PodKey("job", "a"),)
    with pytest.raises(BadName, match="is not a pod in namespace ml"):
        parse_pod_argument(["job/a"], "ml")
