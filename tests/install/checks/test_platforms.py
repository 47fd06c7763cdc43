"""Each platform and add-on is reported from the objects in a cluster, and only where it matters."""

import json
import shlex

import pytest

from mcs.deployment.kinds import get_kind_of_manifest
from mcs.errors import Forbidden
from mcs.install.checks.check import run_checks
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.collectors.platforms import collect_platform_facts
from mcs.install.checks.platform_facts import PlatformFacts
from mcs.install.checks.platforms import PLATFORM_CHECKS, PLATFORM_RULES, find_platform_problems
from mcs.install.checks.relay_access import DELEGATE_ACCESS_CHECK
from mcs.install.checks.report import MAX_PROBLEMS, format_check_report
from mcs.kubernetes.kinds import NAMESPACES, Kind, MetadataOnlyObject
from mcs.kubernetes.platforms import OPENSHIFT_UID_RANGE
from mcs.names import OPEN_NAMESPACE
from mcs.networking.cilium_policies import NETWORK_PLUGIN_ANNOTATION
from mcs.settings import RELAY, SOURCE, TARGET
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import HandClock

ALL_ROLES = (SOURCE, TARGET, RELAY)
PLAIN, EKS, GKE, RKE2 = "v1.34.1", "v1.34.1-eks-113cf36", "v1.34.1-gke.100", "v1.34.1+rke2r1"
STATUS_PORT = "--kubelet-use-node-status-port"
ONLY_IP = "--kubelet-preferred-address-types=InternalIP"


class Cluster(MemoryCluster):
    """A cluster in which the ServiceAccount `s3` has a Pod Identity association."""

    async def create(self, kind, manifest, **options):
        if manifest.get("spec", {}).get("serviceAccountName") == "s3":
            assert options["dry_run"]
            manifest["spec"]["volumes"] = [{"name": "eks-pod-identity-token", "projected": {}}]
        return await super().create(kind, manifest, **options)


def build(kind, path, *, api="v1", labels=None, annotations=None, **fields):
    namespace, _, name = path.rpartition("/")
    metadata = {"name": name, "labels": labels or {}, "annotations": annotations or {}}
    metadata |= {"namespace": namespace} if namespace else {}
    manifest = {"apiVersion": api, "kind": kind, "metadata": metadata, **fields}
    return [(get_kind_of_manifest(manifest), manifest)]


def custom(definition, version, path, **spec):
    plural, _, group = definition.partition(".")
    api = f"{group}/{version}"
    kind = Kind(MetadataOnlyObject, plural, plural, api=api, namespaced="/" in path)
    ((_, manifest),) = build(plural, path, api=api, spec=spec)
    defined = build("CustomResourceDefinition", definition, api="apiextensions.k8s.io/v1")
    return [*defined, (kind, manifest)]


def constraint(rule, **spec):
    return custom(f"k8sazurev1{rule}.constraints.gatekeeper.sh", "v1beta1", "safeguard", **spec)


def target_group(path, target_type):
    return custom("targetgroupbindings.elbv2.k8s.aws", "v1beta1", path, targetType=target_type)


def service(path, key, value="{}"):
    return build("Service", path, annotations={key: value}, spec={"ports": [{"port": 80}]})


def metrics_server(*arguments):
    template = {"spec": {"containers": [{"name": "metrics-server", "args": arguments}]}}
    return build("Deployment", "kube-system/metrics", api="apps/v1", spec={"template": template})


def cilium(labels):
    return build("ConfigMap", "kube-system/cilium-config", data={"labels": labels})


def quota(path, resource):
    return build("ResourceQuota", path, spec={"hard": {resource: "3"}})


def label(labels, namespace="ml"):
    return build("Namespace", namespace, labels=labels)


def network_policy(name, **spec):
    return build("NetworkPolicy", f"ml/{name}", api="networking.k8s.io/v1", spec=spec)


async def collect(objects, version=PLAIN, roles=ALL_ROLES, before=None):
    """Collect the facts of a cluster in which only the namespace `ml` is enabled."""
    cluster = Cluster("c1", HandClock())
    own = {"kubernetes.io/metadata.name": "mcs-system"}
    for name, labels in (("ml", OPEN_NAMESPACE), ("mcs-system", own)):
        await cluster.create(NAMESPACES, {"metadata": {"name": name, "labels": labels}})
    for kind, manifest in objects:
        metadata = manifest["metadata"]
        if kind.name == "Namespace":
            await cluster.patch(NAMESPACES, metadata["name"], manifest)
        else:
            await cluster.create(kind, manifest, namespace=metadata.get("namespace", ""))
    cluster.before = before
    return await collect_platform_facts(cluster, version, PlatformFacts(roles=roles))


OPENSHIFT = build("Namespace", "kube-system", annotations={OPENSHIFT_UID_RANGE: "1000/10"})
HINTED = service("default/web", "service.kubernetes.io/topology-mode", "Auto")
AMBIENT = label({"istio.io/dataplane-mode": "ambient"})
LINKERD = build("Namespace", "ml", annotations={"linkerd.io/inject": "enabled"})
LINKED = build("ServiceAccount", "ml/gcs", annotations={"iam.gke.io/gcp-service-account": "a"})
GKE_NODE = build("Node", "gke-a", labels={"iam.gke.io/gke-metadata-server-enabled": "true"})
LENT = label({"to.multicluster-scheduler/c2": "all"})
CILIUM_POLICY = custom("ciliumnetworkpolicies.cilium.io", "v2", "ml/db")
GLOBAL_POLICY = custom("ciliumclusterwidenetworkpolicies.cilium.io", "v2", "all")
TYPO = build("Namespace", "mcs-system", annotations={NETWORK_PLUGIN_ANNOTATION: "cillium"})
CONFLICTS = {
    "the value `cillium`": (TYPO, PLAIN, []),
    "GKE Autopilot": (build("Node", "gk3-a"), GKE, [SOURCE]),
    "forbids changes to nodes": (constraint("restrictednodeedits"), PLAIN, [SOURCE]),
    "default/web gets no topology hints": (OPENSHIFT + HINTED, PLAIN, [SOURCE]),
    "ignores the address": (metrics_server(STATUS_PORT, ONLY_IP), RKE2, [SOURCE]),
    "ignores the ports": (metrics_server("--kubelet-port=10255"), PLAIN, [SOURCE]),
    "ml get a sidecar": (label({"istio-injection": "enabled"}), PLAIN, [SOURCE]),
    "get a sidecar": (label({"istio.io/rev": "asm-1"}), PLAIN, [SOURCE]),
    "a sidecar": (LINKERD, PLAIN, [SOURCE]),
    "Istio ambient": (AMBIENT, PLAIN, [SOURCE]),
    "the relay is outside the mesh": (AMBIENT, PLAIN, [RELAY]),
    "ml/web uses network": (service("ml/web", "cloud.google.com/neg-status"), GKE, [SOURCE]),
    "ml/web has pods as targets": (target_group("ml/web", "ip"), EKS, [SOURCE]),
    "ServiceAccount ml/s3 ": (build("ServiceAccount", "ml/s3"), EKS, [SOURCE]),
    "ServiceAccount ml/gcs ": (LINKED, GKE, [SOURCE]),
    "ml lends its ServiceAccounts": (GKE_NODE + LENT, GKE, [SOURCE, RELAY]),
    "65,535 identities": (cilium("k8s:!job-name"), PLAIN, [TARGET]),
    "policy ml/db": (CILIUM_POLICY, PLAIN, [SOURCE, RELAY]),
    "policy all": (GLOBAL_POLICY, PLAIN, [SOURCE, RELAY]),
    "ResourceQuota ml/q": (quota("ml/q", "services"), PLAIN, [TARGET, RELAY]),
    "mcs-system/q": (quota("mcs-system/q", "count/services"), PLAIN, [TARGET, RELAY]),
}


@pytest.mark.parametrize("text", CONFLICTS)
async def test_a_conflict_is_a_warning_only_in_clusters_with_the_affected_roles(text):
    objects, version, roles = CONFLICTS[text]

    (problem,) = find_platform_problems(await collect(objects, version, roles))

    assert text in problem.text
    assert problem.warning
    for role in roles:
        assert not [*find_platform_problems(await collect(objects, version, {*roles} - {role}))]


async def test_every_rule_has_a_test_case():
    clusters = [await collect(*case) for case in CONFLICTS.values()]

    for rule in PLATFORM_RULES:
        assert any([*rule.find(facts)] for facts in clusters), rule.effect


@pytest.mark.parametrize(
    ("objects", "version"),
    [
        ([], PLAIN),
        (metrics_server(), PLAIN),
        (GKE_NODE, GKE),
        (LENT, GKE),
        (CILIUM_POLICY + GLOBAL_POLICY + network_policy("deny", podSelector={}), PLAIN),
        (HINTED, PLAIN),
        (OPENSHIFT, PLAIN),
        (constraint("restrictednodeedits", enforcementAction="warn"), PLAIN),
        (metrics_server(STATUS_PORT, ONLY_IP), PLAIN),
        (metrics_server(STATUS_PORT, f"{ONLY_IP},Hostname"), RKE2),
        (label({"istio-injection": "enabled"}, "default"), PLAIN),
        (label({"istio-injection": "disabled", "istio.io/rev": "a"}), PLAIN),
        (service("ml/web", "cloud.google.com/neg"), GKE),
        (service("default/web", "cloud.google.com/neg-status"), GKE),
        (target_group("ml/web", "instance"), EKS),
        (target_group("default/web", "ip"), EKS),
        (build("ServiceAccount", "ml/plain") + build("ServiceAccount", "default/s3"), EKS),
        (cilium("k8s:app"), PLAIN),
        (quota("ml/q", "services.loadbalancers") + quota("default/q", "services"), PLAIN),
    ],
)
async def test_a_harmless_configuration_causes_no_warning(objects, version):
    assert [*find_platform_problems(await collect(objects, version))] == []


@pytest.mark.parametrize(
    "spec",
    [
        {"policyTypes": ["Egress"]},
        {"ingress": [{}]},
        {"podSelector": {"matchLabels": {"app": "web"}}},
    ],
)
async def test_only_a_policy_that_denies_ingress_to_all_pods_ends_the_cilium_warning(spec):
    objects = CILIUM_POLICY + network_policy("other", **spec)

    (problem,) = find_platform_problems(await collect(objects))

    assert "policy ml/db" in problem.text


async def test_the_suggested_cilium_setting_ends_the_warning():
    (problem,) = find_platform_problems(await collect(cilium("")))

    assert [*find_platform_problems(await collect(cilium(problem.remedy.split("`")[1])))] == []


async def test_a_missing_permission_is_reported_and_hides_no_other_warning():
    async def forbid(request):
        if request.kind.name != "Namespace":
            raise Forbidden(f"{request.kind.plural} is forbidden", code=403)

    mesh, unread = find_platform_problems(await collect(LINKERD, roles=[SOURCE], before=forbid))

    assert "sidecar" in mesh.text
    assert unread.text == "some checks are incomplete: configmaps is forbidden"
    assert unread.warning


async def test_the_report_shows_every_add_on():
    objects = LINKERD + LINKED + CILIUM_POLICY + cilium("") + quota("ml/q", "services")
    results = run_checks(PLATFORM_CHECKS, ClusterFacts(platform_facts=await collect(objects)), "c1")

    assert len(results[0].problems) > MAX_PROBLEMS
    assert "ResourceQuota ml/q" in str(format_check_report(results))


async def suggest_policies(objects, roles=ALL_ROLES):
    facts = ClusterFacts(platform_facts=await collect(objects, roles=roles))
    return [json.loads(shlex.split(each.remedy)[1]) for each in DELEGATE_ACCESS_CHECK.find(facts)]


@pytest.mark.parametrize("directions", [["Ingress"], ["Egress"], ["Ingress", "Egress"]])
async def test_default_deny_is_reported_until_the_suggested_policies_exist(directions):
    denial = network_policy("deny", podSelector={}, policyTypes=directions)

    policies = await suggest_policies(denial)

    assert [each["spec"]["policyTypes"] for each in policies] == [[each] for each in directions]
    assert await suggest_policies(denial + [(denial[0][0], each) for each in policies]) == []
    assert await suggest_policies(denial, [SOURCE, TARGET]) == []


async def test_a_policy_for_one_workload_does_not_count_as_default_deny():
    policy = network_policy("db", podSelector={"matchLabels": {"app": "db"}})

    assert await suggest_policies(policy) == []
