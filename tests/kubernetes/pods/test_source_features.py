"""A pod that cannot work in another cluster stays in its source, and its user learns why."""

import pytest

from mcs.admission.elected_pods import admit_pod
from mcs.admission.not_elected import can_be_adopted, explain_not_elected
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.kubernetes.kinds import Metadata, Namespace
from mcs.kubernetes.observations import observe_proxy
from mcs.kubernetes.pods.source_features import SOURCE_FEATURE
from mcs.names import OPEN_NAMESPACE
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read
from tests.support.pod_states import is_proxy

LABELS = {CLUSTER_NAME_LABEL: "c1"}
ISTIO = {"initContainers": [{"name": "istio-proxy", "restartPolicy": "Always"}]}
EKS_TOKEN = {"serviceAccountToken": {"audience": "pods.eks.amazonaws.com"}}
EKS = {"volumes": [{"name": "v", "projected": {"sources": [EKS_TOKEN]}}]}
GROUP = {"schedulingGroup": {"podGroupName": "g"}}
RULE = {"topologyKey": CLUSTER_NAME_LABEL, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
SPREAD = {"topologySpreadConstraints": [RULE]}
SCC, SUBJECT = "openshift.io/scc", "security.openshift.io/validated-scc-subject-type"
PERSONAL_SCC = {SCC: "anyuid", SUBJECT: "user"}


def build_pod(annotations=None, labels=None, **spec):
    metadata = {"name": "a", "labels": labels or {}, "annotations": ELECTED | (annotations or {})}
    return {"metadata": metadata, "spec": {"containers": [{"name": "main"}], **spec}}


def review(pod, home="c1"):
    """Return the features that keep a pod in its source, and the warnings of the webhook."""
    proxy = as_read(admitted(pod, home=home, labels=LABELS))
    observed = observe_proxy(proxy, KEYS, LABELS, is_target=bool(home))
    names = [item.name for item in observed.dependencies if item.kind == SOURCE_FEATURE]
    return names, " ".join(admit_pod(pod, KEYS, home=home, labels=LABELS).warnings)


@pytest.mark.parametrize(
    ("name", "fields"),
    [
        ("istio", ISTIO),
        ("linkerd", {"containers": [{"name": "linkerd-proxy"}]}),
        ("kuma", {"containers": [{"name": "kuma-sidecar"}]}),
        ("osm", {"initContainers": [{"name": "osm-init"}]}),
        ("azure-pod-identity", {"labels": {"aadpodidbinding": "a"}}),
        ("dapr", {"containers": [{"name": "daprd"}]}),
        ("consul", {"annotations": {"consul.hashicorp.com/connect-inject-status": "injected"}}),
        ("load-balancer", {"readinessGates": [{"conditionType": "target-health.elbv2.k8s.aws/a"}]}),
        ("eks-pod-identity", EKS),
        ("gke-workload-identity", {"volumes": [{"csi": {"driver": "gcsfuse.csi.storage.gke.io"}}]}),
        ("spiffe", {"volumes": [{"csi": {"driver": "csi.spiffe.io"}}]}),
        ("spiffe", {"volumes": [{"hostPath": {"path": "/run/spire/sockets"}}]}),
        ("kube2iam", {"annotations": {"iam.amazonaws.com/role": "a"}}),
        ("pod-group", GROUP),
    ],
)
def test_a_feature_keeps_a_pod_in_its_source(name, fields):
    names, warning = review(build_pod(**fields))

    assert names == [name]
    assert f"To allow other clusters, add the annotation {KEYS.domain}/" in warning


@pytest.mark.parametrize(
    "fields",
    [
        {"annotations": {KEYS.clustername_annotation: "c2"}},
        {"annotations": {KEYS.allow_remote_annotation: "true"}},
        {"annotations": {KEYS.elect_annotation: "by-owner"}},
        {"nodeSelector": {CLUSTER_NAME_LABEL: "c2"}},
    ],
)
def test_a_pod_that_asks_for_another_cluster_leaves_with_a_warning(fields):
    names, warning = review(build_pod(**ISTIO, **fields))

    assert not names
    assert "may not work in another cluster, because its Istio sidecar" in warning


@pytest.mark.parametrize(
    "pod",
    [
        build_pod({KEYS.identity_annotation: "target"}, **EKS),
        build_pod({KEYS.group_size_annotation: "2"}, **GROUP),
        build_pod({KEYS.clustername_annotation: "c1"}, **ISTIO),
        build_pod(volumes=[{"projected": {"sources": [1]}}, {"projected": {"sources": 1}}]),
        build_pod({"sidecar.istio.io/inject": "true"}),
        build_pod(readinessGates=[{"conditionType": "example.com/warm"}]),
    ],
)
def test_a_pod_that_works_where_it_may_run_gets_no_warning(pod):
    assert review(pod) == ([], "")


def test_the_targets_identity_does_not_let_a_sidecar_leave():
    assert review(build_pod({KEYS.identity_annotation: "target"}, **EKS, **ISTIO))[0] == ["istio"]


@pytest.mark.parametrize("fields", [{}, GROUP, SPREAD])
def test_in_a_source_that_is_no_target_a_pod_that_its_user_elected_leaves_with_a_warning(fields):
    names, warning = review(build_pod(**ISTIO, **fields), home="")

    assert not names
    assert "may not work in another cluster, because its Istio sidecar" in warning


def test_a_pod_that_needs_a_delegate_stays_in_a_source_that_is_a_target():
    assert review(build_pod(**ISTIO, **SPREAD))[0] == ["istio"]


def test_in_a_source_that_is_no_target_an_elected_namespace_runs_the_pod_as_an_ordinary_pod():
    proxy = admitted(build_pod({KEYS.elect_annotation: "by-namespace"}))
    proxy["spec"] |= ISTIO

    pod = as_read(admitted(proxy))

    assert not (is_proxy(pod) or pod.metadata.finalizers)
    assert "Istio sidecar" in explain_not_elected(pod, None, KEYS)


@pytest.mark.parametrize("annotations", [PERSONAL_SCC, {SCC: "anyuid"}])
def test_a_pod_with_the_scc_of_its_creator_gets_no_gate(annotations):
    pod = as_read(admitted(build_pod(annotations), home="c1"))

    assert not is_proxy(pod)
    assert not can_be_adopted(pod, Namespace(metadata=Metadata(labels=OPEN_NAMESPACE)), KEYS)
    assert "openshift.io/required-scc" in explain_not_elected(pod, None, KEYS)


@pytest.mark.parametrize(
    "changes",
    [{SCC: "restricted-v2"}, {SUBJECT: "serviceaccount"}, {KEYS.clustername_annotation: "c2"}],
)
def test_other_pods_on_openshift_become_proxies(changes):
    assert is_proxy(as_read(admitted(build_pod(PERSONAL_SCC | changes), home="c1")))


def test_a_gang_member_with_the_scc_of_its_creator_is_refused():
    pod = build_pod(PERSONAL_SCC | {KEYS.group_size_annotation: "2"}, **GROUP)

    assert "openshift.io/required-scc" in admit_pod(pod, KEYS, home="c1").message
