"""The effect of a HorizontalPodAutoscaler on the number of pods."""

import pytest

from tests.planning.workloads.sample_objects import (
    build_object,
    build_pod_template,
    count_pods,
    list_notes,
    list_skipped,
    observe_pods,
)


def build_autoscaler(kind="Deployment", metadata=None, **spec):
    target = {"apiVersion": "apps/v1", "kind": kind, "name": "x"}
    return build_object("HorizontalPodAutoscaler", "hpa", metadata, scaleTargetRef=target, **spec)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
@pytest.mark.parametrize(("replicas", "pods"), [(None, 3), (4, 4), (9, 5), (0, 0)])
def test_an_autoscaler_keeps_the_replicas_within_its_bounds(kind, replicas, pods):
    documents = (
        build_object(kind, replicas=replicas, template=build_pod_template()),
        build_autoscaler(kind, minReplicas=3, maxReplicas=5),
    )

    assert len(observe_pods(*documents)) == pods
    assert ("between 3 and 5" in list_notes(*documents)) == bool(pods)
    assert not list_skipped(*documents)


def test_an_autoscaler_whose_target_is_not_in_the_manifest_is_skipped():
    documents = (
        build_object("Deployment", template=build_pod_template()),
        build_autoscaler(metadata={"namespace": "other"}, minReplicas=3, maxReplicas=5),
    )

    assert count_pods(*documents) == {"Deployment/x": 1}
    assert "Deployment/x, which is not in the manifest" in list_skipped(*documents)
