"""Parsing of the group that a pod belongs to."""

import msgspec
import pytest

from mcs.errors import BadGroup
from mcs.events.groups import Group
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.pod_groups import (
    find_native_group_name,
    parse_pod_group,
    parse_pod_group_leniently,
)
from mcs.names import Keys

KEYS = Keys()


def pod(*, name=None, size=None, placement=None, labels=None, **spec):
    annotations = {
        KEYS.group_annotation: name,
        KEYS.group_size_annotation: size,
        KEYS.group_placement_annotation: placement,
    }
    annotations = {key: value for key, value in annotations.items() if value is not None}
    return {"metadata": {"annotations": annotations, "labels": labels}, "spec": spec}


def group(document):
    return parse_pod_group(msgspec.convert(document, Pod), KEYS)


def test_the_name_and_size_of_a_pod_group_are_read_from_annotations():
    assert group(pod(name="train", size="8")) == Group(name="train", size=8)
    assert group(pod(name="t", size="1", placement="one-cluster")) == Group(name="t", size=1)
    assert group(pod(name="a.b_c-1", size="10000", placement="spread")) == Group(
        name="a.b_c-1", size=10_000, spread=True
    )


def test_a_pod_without_group_annotations_has_no_group():
    assert group({}) is None
    assert group({"metadata": {"annotations": None, "labels": None}, "spec": {}}) is None
    assert group(pod()) is None


@pytest.mark.parametrize(
    ("native", "name"),
    [
        ({"schedulingGroup": {"podGroupName": "w-0"}}, "w-0"),
        ({"workloadRef": {"name": "job", "podGroup": "workers"}}, "job/workers"),
        (
            {"workloadRef": {"name": "job", "podGroup": "workers", "podGroupReplicaKey": "1"}},
            "job/workers/1",
        ),
        ({"labels": {"scheduling.x-k8s.io/pod-group": "nginx"}}, "nginx"),
    ],
)
def test_a_kubernetes_scheduling_group_is_used_only_if_the_pod_has_a_group_size_annotation(
    native, name
):
    assert find_native_group_name(msgspec.convert(pod(**native), Pod)) == name
    assert group(pod(**native)) is None
    assert group(pod(size="3", **native)) == Group(name=name, size=3)
    assert group(pod(name="ours", size="3", **native)) == Group(name="ours", size=3)


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"name": "g"}, f"add annotation {KEYS.group_size_annotation}"),
        ({"placement": "one-cluster"}, f"add annotation {KEYS.group_size_annotation}"),
        ({"size": "3"}, f"{KEYS.group_size_annotation} needs {KEYS.group_annotation}"),
        ({"name": "", "size": "3"}, f"{KEYS.group_annotation} is ''"),
        ({"name": "a/b", "size": "3"}, f"{KEYS.group_annotation} is 'a/b'"),
        ({"name": "x" * 254, "size": "3"}, "at most 253"),
        ({"name": "g\n", "size": "3"}, f"{KEYS.group_annotation} is 'g\\n'"),
        (
            {"name": "g", "size": "0"},
            f"{KEYS.group_size_annotation} is '0': use a whole number from 1 to",
        ),
        ({"name": "g", "size": "-1"}, f"{KEYS.group_size_annotation} is '-1'"),
        ({"name": "g", "size": "three"}, f"{KEYS.group_size_annotation} is 'three'"),
        ({"name": "g", "size": "3.5"}, f"{KEYS.group_size_annotation} is '3.5'"),
        ({"name": "g", "size": "٣"}, f"{KEYS.group_size_annotation} is '٣'"),
        (
            {"name": "g", "size": "10001"},
            f"{KEYS.group_size_annotation} is '10001': use a whole number",
        ),
        ({"name": "g", "size": "9" * 5000}, "use a whole number from 1 to 10000"),
        ({"name": "g", "size": "3", "placement": "two"}, "use 'one-cluster' or 'spread'"),
    ],
)
def test_the_error_for_an_invalid_group_annotation_names_the_annotation(fields, message):
    with pytest.raises(BadGroup) as caught:
        group(pod(**fields))

    assert message in str(caught.value)


def test_lenient_parsing_ignores_invalid_group_annotations():
    valid, invalid = (msgspec.convert(pod(name="g", size=size), Pod) for size in ("2", "two"))

    assert parse_pod_group_leniently(valid, KEYS) == Group(name="g", size=2)
    assert parse_pod_group_leniently(invalid, KEYS) is None


def owned(*references, labels=None):
    document = pod(name="train", size="2", labels=labels)
    document["metadata"]["ownerReferences"] = references
    return group(document).owner


def test_the_owner_of_a_member_is_its_controller():
    job = {"kind": "Job", "uid": "j1", "controller": True}

    assert owned({"kind": "ConfigMap", "uid": "c1"}, job) == "Job/j1"
    assert owned({"kind": "ConfigMap", "uid": "c1"}) == ""


def test_the_jobs_of_a_jobset_are_one_owner_until_the_jobset_restarts():
    def in_jobset(job, attempt):
        labels = {
            "jobset.sigs.k8s.io/jobset-uid": "s1",
            "jobset.sigs.k8s.io/restart-attempt": attempt,
        }
        return owned({"kind": "Job", "uid": job, "controller": True}, labels=labels)

    assert in_jobset("j1", "0") == in_jobset("j2", "0") != in_jobset("j3", "1")
