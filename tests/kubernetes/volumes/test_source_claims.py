"""Only a claim that would get a new, empty volume may follow its pod."""

import msgspec
import pytest

from mcs.events.volumes import ClaimState, StorageProfile
from mcs.kubernetes.volumes.kinds import PersistentVolume, PersistentVolumeClaim
from mcs.kubernetes.volumes.locations import SELECTED_NODE
from mcs.kubernetes.volumes.source_claims import SourceStorage, classify_claim
from tests.support.members import KEYS

CLASSES = {
    "fast": StorageProfile(),
    "static": StorageProfile(is_static=True),
    "nfs": StorageProfile(is_immediate=True),
}
COMMON = {"accessModes": ["ReadWriteOnce"], "storageClassName": "fast"}


def build_volume(**spec):
    spec = {**COMMON, "capacity": {"storage": "1Gi"}, **spec}
    return msgspec.convert({"metadata": {"name": "old"}, "spec": spec}, PersistentVolume)


def classify(metadata=None, unbound=(), volume=None, **spec):
    claim = {
        "metadata": {"namespace": "team", "name": "data", "uid": "u1", **(metadata or {})},
        "spec": {**COMMON, "resources": {"requests": {"storage": "1Gi"}}, **spec},
    }
    storage = SourceStorage("c1", CLASSES, unbound)
    return classify_claim(msgspec.convert(claim, PersistentVolumeClaim), volume, storage, KEYS)


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"storageClassName": None},
        {"storageClassName": "only-in-a-target"},
        {"unbound": [build_volume(capacity={"storage": "1G"}), build_volume(volumeMode="Block")]},
        {"unbound": [build_volume(claimRef={"namespace": "team", "name": "other"})]},
    ],
)
def test_a_claim_that_waits_for_a_new_volume_may_follow(changes):
    assert classify(**changes).state is ClaimState.NEW


@pytest.mark.parametrize(
    "changes",
    [
        {"storageClassName": ""},
        {"storageClassName": "static"},
        {"storageClassName": "nfs"},
        {"selector": {}},
        {"dataSourceRef": {"kind": "VolumeSnapshot", "name": "monday"}},
        {"volumeName": "old"},
        {"metadata": {"annotations": {SELECTED_NODE: "n1"}}},
        {"unbound": [build_volume()]},
        {
            "unbound": [
                build_volume(storageClassName="", claimRef={"namespace": "team", "name": "data"})
            ]
        },
    ],
)
def test_a_claim_that_can_get_a_volume_in_its_source_stays(changes):
    assert classify(**changes).state is ClaimState.LOCAL


@pytest.mark.parametrize(
    ("written", "chosen"), [("f:resources", ""), ("f:storageClassName", "fast")]
)
def test_only_a_class_that_a_client_wrote_is_required_in_the_target(written, chosen):
    metadata = {"managedFields": [{"fieldsV1": {"f:spec": {written: {}}}}]}

    assert classify(metadata).storage_class == chosen


def test_the_stored_formats_of_a_hold_and_a_placeholder_name_the_same_guest_claim():
    labels = {
        "multicluster.admiralty.io/claim-hold": "g1",
        "multicluster.admiralty.io/volume-cluster": "c2",
    }
    csi = {"driver": "placeholder.multicluster-scheduler", "volumeHandle": "c2/team/mcs-c1-u1/g1"}
    held = classify({"labels": labels})
    remote = classify(volume=build_volume(csi=csi, claimRef={"uid": "u1"}), volumeName="old")

    assert (held.state, held.cluster, held.guest, held.guest_uid) == (
        "held",
        "c2",
        "mcs-c1-u1",
        "g1",
    )
    assert remote == msgspec.structs.replace(held, state=ClaimState.REMOTE)
