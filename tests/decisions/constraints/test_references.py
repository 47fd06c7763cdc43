"""Pods are placed only in clusters that have the objects they refer to."""

import pytest

from mcs.events.constraints import Dependency
from mcs.events.decisions import PodDeferred, PodPlaced
from mcs.events.observations import DelegateRejected, ObjectGone, ObjectObserved
from tests.log_builder import World, delegate, excluded, namespace, node, proxy

TARGETS = ("c1", "c2")


def needed(kind, name="x", **fields):
    return Dependency(kind=kind, name=name, **fields)


def there(kind, name="x", **fields):
    fields.setdefault("namespace", "default")
    return ObjectObserved(kind=kind, name=name, **fields)


class Federation(World):
    """A source c1 that is also a target, and a target c2 with more free capacity."""

    def __init__(self, *, roles=("source", "target")):
        super().__init__()
        self.join("c1", node(cpu=1000), roles=roles)
        self.join("c2", node(cpu=4000))

    def create(self, *dependencies, **fields):
        self.proxies("c1", proxy(dependencies=dependencies, **fields))
        return self

    def result(self):
        """Where the pod is placed, or why not."""
        events = self.cycle()
        assert len(events) == 1
        return events[0].target if isinstance(events[0], PodPlaced) else events[0].reasons


@pytest.mark.parametrize("kind", ["PriorityClass", "RuntimeClass", "StorageClass", "CSIDriver"])
def test_a_pod_waits_until_a_referenced_object_such_as_its_priority_class_is_created(kind):
    made = Federation().create(needed(kind))
    assert made.result() == dict.fromkeys(TARGETS, excluded("missing-object", f"{kind} x"))

    made.capacity("c2", there(kind, namespace=""))

    assert made.result() == "c2"


def test_a_pod_waits_for_its_service_account():
    made = Federation().create(needed("ServiceAccount", "build"))
    made.capacity("c1", there("ServiceAccount", "build"))
    assert made.result() == "c1"


def test_a_step_with_workflow_results_is_placed_only_in_clusters_that_have_the_mcs_results_role():
    made = Federation().create(needed("Role", "mcs-results"), pinned_to="c2")
    why = {
        "c1": excluded("pinned-elsewhere", "c2"),
        "c2": excluded("results-not-accepted", "default"),
    }
    assert made.result() == why
    assert Federation().create(needed("Role", "mcs-results")).result() == "c1"

    made.capacity("c2", there("Role", "mcs-results"))

    assert made.result() == "c2"


def test_a_service_account_in_another_namespace_does_not_satisfy_a_pod():
    made = Federation().create(needed("ServiceAccount", "build"), pinned_to="c2")
    made.capacity("c2", there("ServiceAccount", "build", namespace="other"))

    why = excluded("missing-object", "ServiceAccount default/build")
    assert made.result() == {"c1": excluded("pinned-elsewhere", "c2"), "c2": why}


def test_the_target_namespace_must_be_enabled_for_delegates():
    made = Federation().create()
    gone = ObjectGone(kind="Namespace", name="default", namespace="default")
    for cluster in TARGETS:
        made.capacity(cluster, gone)
    why = excluded("namespace-not-enabled", "default")
    assert made.result() == dict.fromkeys(TARGETS, why)

    made.capacity("c2", namespace())

    assert made.result() == "c2"


@pytest.mark.parametrize("opened", ["", "c3", "c3;c1", ";ALL"])
def test_a_target_accepts_pods_only_from_sources_that_its_namespace_labels_allow(opened):
    made = Federation().create(pinned_to="c2")
    made.capacity("c2", namespace(value=opened))
    label = "from.multicluster-scheduler/c1=enabled"
    why = excluded("source-not-accepted", f"kubectl label namespace default {label}")
    assert made.result()["c2"] == why

    made.capacity("c2", namespace(value="c1,c3;baseline"))

    assert made.result() == "c2"


def test_local_pods_need_no_permission_to_use_their_namespace():
    made = Federation().create(needed("ServiceAccount", "build"))
    made.capacity("c1", namespace(value=""), there("ServiceAccount", "build"))
    made.capacity("c2", namespace(value=""))

    assert made.result() == "c1"


def test_a_remote_pod_can_use_a_service_account_only_if_its_labels_allow_the_pods_source():
    made = Federation().create(needed("ServiceAccount", "build"), pinned_to="c2")
    made.capacity("c2", there("ServiceAccount", "build"))
    label = "from.multicluster-scheduler/c1=enabled"
    command = f"kubectl --namespace default label serviceaccount build {label}"
    assert made.result()["c2"] == excluded("source-not-accepted", command)

    made.capacity("c2", there("ServiceAccount", "build", value="c1"))

    assert made.result() == "c2"


def test_a_pod_with_a_pvc_stays_in_its_source_cluster():
    assert Federation().create(needed("PersistentVolumeClaim", "data")).result() == "c1"


@pytest.mark.parametrize(
    ("shared", "target"), [("c1", "c2"), ("a,c1", "c2"), ("ALL", "c2"), ("c3", "c1")]
)
def test_a_pod_with_a_pvc_can_run_remotely_if_the_pvc_in_the_target_is_labelled_as_shared(
    shared, target
):
    made = Federation().create(needed("PersistentVolumeClaim", "data"))
    made.capacity("c2", there("PersistentVolumeClaim", "data", value=shared))

    assert made.result() == target


def test_a_pod_pinned_to_a_cluster_without_its_pvc_waits_with_a_reason_naming_the_pvc():
    made = Federation().create(needed("PersistentVolumeClaim", "data"), pinned_to="c2")

    why = excluded("claim-of-another-cluster", "PersistentVolumeClaim default/data of c1")
    assert made.result() == {"c1": excluded("pinned-elsewhere", "c2"), "c2": why}


def test_a_pod_with_a_pvc_waits_if_its_source_cluster_does_not_have_the_target_role():
    made = Federation(roles=("source",)).create(needed("PersistentVolumeClaim", "data"))

    reasons = made.result()

    assert reasons["c1"] == excluded("not-a-target-cluster")
    assert reasons["c2"].reason == "claim-of-another-cluster"


@pytest.mark.parametrize("kind", ["ResourceClaim", "ResourceClaimTemplate", "VolumeSnapshot"])
def test_referring_to_an_object_that_mcs_does_not_copy_keeps_a_pod_local(kind):
    assert Federation().create(needed(kind)).result() == "c1"
    why = excluded("object-of-another-cluster", f"{kind} default/x of c1")
    assert Federation().create(needed(kind), pinned_to="c2").result()["c2"] == why


def test_a_target_does_not_need_to_have_a_pods_configmaps_secrets_or_optional_objects():
    optional = needed("ClusterTrustBundle", optional=True)

    assert Federation().create(needed("ConfigMap"), needed("Secret"), optional).result() == "c2"


def test_a_pod_waits_while_a_configmap_that_it_uses_is_missing_in_its_source():
    lacking = needed("ConfigMap", "settings")
    made = Federation().create(lacking, missing=(lacking,))
    why = excluded("missing-in-its-own-cluster", "ConfigMap default/settings of c1")
    assert made.result() == dict.fromkeys(TARGETS, why)

    assert made.create(lacking).result() == "c2"


def test_a_pod_can_use_a_pvc_that_exists_only_in_a_remote_target():
    lacking = needed("PersistentVolumeClaim", "data")
    made = Federation().create(lacking, missing=(lacking,))
    assert made.result()["c1"].reason == "missing-in-its-own-cluster"

    made.capacity("c2", there("PersistentVolumeClaim", "data", value="c1"))

    assert made.result() == "c2"


def rejected(made):
    """Place the pod in c2, which rejects it; returns the reasons for which it waits then."""
    assert made.result() == "c2"
    event = DelegateRejected(placement="u1.1", namespace="default", name="d", reason="Forbidden")
    made.delegates("c2", "c1", event)
    return made.result()


@pytest.mark.parametrize(
    "mended",
    [
        there("ServiceAccount", "late"),
        there("PriorityClass", "late", namespace=""),
        namespace(value="ALL;privileged"),
    ],
)
def test_a_rejected_pod_is_retried_at_once_when_objects_in_its_target_namespace_change(mended):
    made = Federation().create(pinned_to="c2")
    assert rejected(made)["c2"] == excluded("backing-off", "Forbidden")
    made.capacity("c2", namespace())  # as before
    made.capacity("c2", there("ServiceAccount", namespace="other"))
    assert made.cycle() == ()

    made.capacity("c2", mended)

    assert made.result() == "c2"


def test_a_rejected_pod_is_retried_at_once_when_its_missing_secret_is_created_in_the_source():
    lacking = needed("Secret", "key")
    made = Federation().create(lacking, pinned_to="c2")
    assert rejected(made)["c2"] == excluded("backing-off", "Forbidden")
    made.create(lacking, pinned_to="c2", missing=(lacking,))
    assert made.result()["c2"].reason == "missing-in-its-own-cluster"

    assert made.create(lacking, pinned_to="c2").result() == "c2"


def test_deleting_a_referenced_object_moves_no_running_pod():
    made = Federation().create(needed("PriorityClass"))
    made.capacity("c2", there("PriorityClass", namespace=""))
    assert made.result() == "c2"
    made.delegates("c2", "c1", delegate("u1.1", node="n1"))

    made.capacity("c2", ObjectGone(kind="PriorityClass", name="x"))

    assert not any(isinstance(event, PodDeferred) for event in made.cycle())
    made.replay()
