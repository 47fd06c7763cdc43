"""A pod whose annotations leave no space for those of mcs still runs in its own cluster."""

import pytest

from mcs.admission.elected_pods import admit_pod
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read
from tests.support.pod_states import is_proxy


def build_pod(size, **annotations):
    metadata = {"name": "a", "annotations": {**ELECTED, **annotations, "note": "x" * size}}
    return {"metadata": metadata, "spec": {"containers": [{"name": "main"}]}}


def test_a_pod_with_annotations_near_the_size_limit_is_admitted_as_an_ordinary_pod():
    answer = admit_pod(build_pod(261_900), KEYS, home="c1")

    assert answer.operations == ()
    assert "shorten its annotations" in answer.warnings[0]


@pytest.mark.parametrize(
    ("size", "annotations"),
    [
        (259_000, {}),
        (261_000, {KEYS.clustername_annotation: "c2"}),
        (261_000, {KEYS.group_annotation: "g", KEYS.group_size_annotation: "2"}),
    ],
    ids=["enough space", "pinned to another cluster", "member of a group"],
)
def test_other_pods_with_large_annotations_are_elected(size, annotations):
    assert is_proxy(as_read(admitted(build_pod(size, **annotations), home="c1")))
