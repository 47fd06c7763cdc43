"""A pod without the annotation is elected by its namespace, or by the remote pod that owns it."""

import json
from functools import partial

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.admission.elected_pods import admit_pod
from mcs.admission.implied_election import choose_namespace_annotations
from mcs.admission.not_elected import can_be_adopted
from mcs.admission.pod_review import review_pod
from mcs.agent.webhook.implied_election import fetch_child_annotations
from mcs.kubernetes.kinds import PODS, Metadata, Namespace
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.names import GATE, OPEN_NAMESPACE, Keys
from mcs.ports import Patch
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.api_server.patches import patched
from tests.admission.reviewed_pods import jsonpatch
from tests.support.pod_states import is_gated

KEYS = Keys()
ELECT = KEYS.elect_annotation
HOSTNAME = "kubernetes.io/hostname"


def pod(metadata=None, **spec):
    containers = [{"name": "main", "image": "none"}]
    return {
        "metadata": {"name": "a", **(metadata or {})},
        "spec": {"containers": containers, **spec},
    }


def encode(manifest):
    request = {"uid": "r", "namespace": "default", "operation": "CREATE", "object": manifest}
    return json.dumps({"request": request}).encode()


def review(manifest, scope="jobs", **options):
    imply = partial(choose_namespace_annotations, scope=scope, keys=KEYS)
    status, body = review_pod(encode(manifest), KEYS, home="c1", imply=imply, **options)
    assert status == 200
    return json.loads(body)["response"]


def admit(manifest, scope="jobs", **options):
    response = review(manifest, scope, **options)
    result = jsonpatch(manifest, response) if "patch" in response else manifest
    return decode_pod(json.dumps(result).encode())


def require(*terms):
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    return {"nodeAffinity": required}


@pytest.mark.parametrize("annotations", [None, {}, {"note": "x"}])
def test_a_pod_of_an_elected_namespace_becomes_a_proxy(annotations):
    admitted = admit(pod({"annotations": annotations}))

    assert is_gated(admitted)
    assert admitted.metadata.annotations == {ELECT: "by-namespace", **(annotations or {})}


def test_a_pod_that_opts_out_is_not_changed():
    assert "patch" not in review(pod({"annotations": {ELECT: "false"}}), "all")


NAMED = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}
AVOIDED = {"matchExpressions": [{"key": HOSTNAME, "operator": "NotIn", "values": ["n1"]}]}


@pytest.mark.parametrize(
    ("spec", "is_elected"),
    [
        ({"nodeSelector": {HOSTNAME: "n1"}}, False),
        ({"affinity": require(NAMED)}, False),
        ({"affinity": require(NAMED, AVOIDED)}, True),
    ],
)
def test_a_pod_that_selects_its_node_by_name_is_not_elected(spec, is_elected):
    assert is_gated(admit(pod(**spec), "all")) == is_elected


def test_the_submitter_of_a_ray_job_is_elected_only_together_with_its_ray_cluster():
    submitter = pod()
    address = {"name": "RAY_DASHBOARD_ADDRESS", "value": "ray-head-svc.default.svc:8265"}
    submitter["spec"]["containers"][0]["env"] = [address]

    assert admit(submitter, "jobs").metadata.annotations == {ELECT: "false"}
    assert is_gated(admit(submitter, "all"))


def test_the_executor_of_a_local_spark_driver_stays_beside_it():
    owners = {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "d", "uid": "1"}]}

    assert not is_gated(admit(pod({**owners, "labels": {"spark-app-selector": "s"}})))
    assert is_gated(admit(pod(owners)))


def test_a_pod_that_is_admitted_while_no_scheduler_runs_can_be_adopted_later():
    admitted = admit(pod(), away="no scheduler is active")

    assert not is_gated(admitted)
    assert can_be_adopted(admitted, Namespace(metadata=Metadata(labels=OPEN_NAMESPACE)), KEYS)


def test_a_pod_that_exceeds_a_limit_of_mcs_stays_an_ordinary_pod():
    large = pod(nodeSelector={f"key-{number}": "x" * 60 for number in range(1000)})

    for response in review(large), review(pod(), over_budget=lambda *_: "over budget"):
        assert response["allowed"]
        assert "patch" not in response
        assert "is not elected" in response["warnings"][0]


def test_an_invalid_group_is_refused():
    response = review(pod({"annotations": {KEYS.group_annotation: "g"}}))

    assert KEYS.group_size_annotation in response["status"]["message"]


def test_an_update_that_omits_the_implied_annotation_gets_it_back():
    stored = jsonpatch(pod(), review(pod()))

    operations = admit_pod(pod(), KEYS, old=stored).operations

    assert (
        patched(pod(), operations, Patch.JSON)["metadata"]["annotations"][ELECT] == "by-namespace"
    )


async def annotate_child(owner, **reference):
    cluster = MemoryCluster("c1", SystemClock())
    uid = (await cluster.create(PODS, owner, namespace="default")).metadata.uid
    reference = {"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": uid, **reference}
    child = pod({"name": "child", "ownerReferences": [reference]})
    return await fetch_child_annotations(cluster, encode(child), KEYS)


def proxy(annotations=None):
    return pod({"annotations": annotations or {}}, schedulingGates=[{"name": GATE}])


async def test_the_child_of_a_proxy_is_elected():
    assert await annotate_child(proxy()) == {ELECT: "by-owner"}


async def test_a_child_inherits_the_permission_to_spread():
    spread = {KEYS.group_placement_annotation: "spread"}

    assert await annotate_child(proxy(spread)) == {ELECT: "by-owner", **spread}


async def test_the_child_of_a_pod_that_runs_in_its_own_cluster_is_not_elected():
    assert await annotate_child(pod({"annotations": {ELECT: ""}})) == {}


@pytest.mark.parametrize(
    "reference",
    [{"uid": "earlier"}, {"name": "gone"}, {"name": "../../x/pods/a"}, {"apiVersion": "x/v1"}],
)
async def test_a_reference_that_does_not_identify_the_proxy_elects_nothing(reference):
    assert await annotate_child(proxy(), **reference) == {}
