"""The pod informer forgets the pods that no longer wait for their claims."""

import msgspec
import pytest

from mcs.kubernetes.kinds import Pod, PodStatus
from mcs.runtime.informers.pods import PodInformer
from mcs.testing.storage.system import build_claim_volumes
from tests.support.members import KEYS


@pytest.mark.parametrize(
    "end",
    [
        PodInformer.delete,
        lambda pods, _: pods.replace([]),
        lambda pods, pod: pods.update(
            msgspec.structs.replace(pod, status=PodStatus(phase="Running"))
        ),
    ],
    ids=["deleted", "missing from a list", "started"],
)
def test_a_pod_that_stops_waiting_is_forgotten(end):
    pods = PodInformer(None, KEYS, None, home="c1")
    pods.on_claim_user = lambda _: None
    manifest = {
        "metadata": {"name": "a", "namespace": "default", "uid": "u"},
        "spec": {"volumes": build_claim_volumes("data", "data")},
        "status": {"phase": "Pending"},
    }
    pod = msgspec.convert(manifest, Pod)
    pods.update(pod)
    assert pods.claim_users.list_users("default", "data") == [pod]

    end(pods, pod)
    assert not pods.claim_users.list_users("default", "data")
    assert not pods.claim_users.pods
