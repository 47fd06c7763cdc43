"""Detection of platforms and add-ons, for the table in `mcs.install.checks.platforms`.

Each function yields the names of the objects that indicate one platform or add-on.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

from mcs.install.checks.platform_facts import PlatformFacts
from mcs.kubernetes.consent import list_targets_of_accounts
from mcs.kubernetes.kinds import Object
from mcs.kubernetes.nodes.virtual_nodes import KUBELET_PORT
from mcs.kubernetes.platforms import Platform
from mcs.networking.network_policies import select_isolating_policies
from mcs.settings import RELAY, SOURCE, TARGET

_TOPOLOGY_ANNOTATIONS: Final = (
    "service.kubernetes.io/topology-mode",
    "service.kubernetes.io/topology-aware-hints",
)


def find_autopilot_nodes(facts: PlatformFacts) -> Iterator[str]:
    """Yield the nodes of a GKE Autopilot cluster."""
    if facts.platform is Platform.GKE:
        names = (node.metadata.name for node in facts.nodes)
        yield from (name for name in names if name.startswith("gk3-"))


def find_node_edit_constraints(facts: PlatformFacts) -> Iterator[str]:
    """Yield the Gatekeeper constraints with which AKS forbids changes to nodes."""
    for constraint in facts.node_edit_constraints:
        if constraint.spec.get("enforcementAction", "deny") == "deny":
            yield _format_name(constraint)


def find_metrics_servers_without_host_names(facts: PlatformFacts) -> Iterator[str]:
    """Yield the metrics-server Deployments that cannot scrape virtual nodes on k3s or RKE2.

    On these platforms, a virtual node's address has the type `Hostname`. metrics-server ignores
    that address if `--kubelet-preferred-address-types` omits `Hostname`.
    """
    if facts.platform in {Platform.K3S, Platform.RKE2}:
        for name, command in _list_metrics_servers(facts):
            types = ",".join(re.findall(r"--kubelet-preferred-address-types[= ](\S+)", command))
            if types and "Hostname" not in types:
                yield name


def find_metrics_servers_with_fixed_port(facts: PlatformFacts) -> Iterator[str]:
    """Yield the metrics-server Deployments that scrape virtual nodes on the wrong port.

    For example, `--kubelet-port=10255` applies to all nodes, but the agent serves port 10250.
    """
    for name, command in _list_metrics_servers(facts):
        is_fixed = not re.search(r"--kubelet-use-node-status-port(?!=false)", command)
        port = re.search(r"--kubelet-port[= ](\d+)", command)
        if is_fixed and port and int(port[1]) != KUBELET_PORT:
            yield name


def find_services_without_topology_hints(facts: PlatformFacts) -> Iterator[str]:
    """Yield the Services that enable topology-aware routing by annotation, on OpenShift only.

    On OpenShift, virtual nodes keep Kubernetes from setting topology hints for these Services.
    """
    for service in facts.services if facts.platform is Platform.OPENSHIFT else ():
        annotations = service.metadata.annotations or {}
        if any(annotations.get(key, "").lower() == "auto" for key in _TOPOLOGY_ANNOTATIONS):
            yield _format_name(service)


def find_sidecar_namespaces(facts: PlatformFacts) -> Iterator[str]:
    """Yield the enabled namespaces in which Istio or Linkerd injects sidecars."""
    for name in facts.list_enabled_namespaces():
        labels = facts.get_namespace_labels(name)
        istio = labels.get("istio-injection", "enabled" if "istio.io/rev" in labels else "")
        linkerd = (facts.namespaces[name].annotations or {}).get("linkerd.io/inject")
        if istio == "enabled" or linkerd in {"enabled", "ingress"}:
            yield name


def find_ambient_namespaces(facts: PlatformFacts) -> Iterator[str]:
    """Yield the enabled namespaces that belong to Istio's ambient mesh."""
    for name in facts.list_enabled_namespaces():
        if facts.get_namespace_labels(name).get("istio.io/dataplane-mode") == "ambient":
            yield name


def find_meshed_namespaces(facts: PlatformFacts) -> Iterator[str]:
    """Yield the enabled namespaces that belong to any service mesh."""
    yield from {*find_sidecar_namespaces(facts), *find_ambient_namespaces(facts)}


def find_services_with_endpoint_groups(facts: PlatformFacts) -> Iterator[str]:
    """Yield the Services for which GKE maintains network endpoint groups."""
    # GKE adds the annotation `cloud.google.com/neg` even to Services without a load balancer.
    return _find_annotated(facts, facts.services, "cloud.google.com/neg-status")


def find_target_groups_of_pods(facts: PlatformFacts) -> Iterator[str]:
    """Yield the TargetGroupBindings that register pods with an AWS load balancer."""
    for binding in facts.target_group_bindings:
        if facts.is_enabled(binding.metadata.namespace) and binding.spec.get("targetType") == "ip":
            yield _format_name(binding)


def find_pod_identity_accounts(facts: PlatformFacts) -> Iterator[str]:
    """Yield the ServiceAccounts that use EKS Pod Identity."""
    return map(_format_name, facts.pod_identity_accounts)


def find_workload_identity_accounts(facts: PlatformFacts) -> Iterator[str]:
    """Yield the ServiceAccounts that GKE links to an IAM service account."""
    return _find_annotated(facts, facts.accounts, "iam.gke.io/gcp-service-account")


def find_namespaces_that_lend_gke_principals(facts: PlatformFacts) -> Iterator[str]:
    """Yield the namespaces that lend their ServiceAccounts, if GKE Workload Identity is enabled.

    Any of these accounts may have Google Cloud roles that remote pods cannot use. mcs cannot check
    this, because a role that IAM grants directly to an account is not visible in the cluster.
    """
    label = "iam.gke.io/gke-metadata-server-enabled"
    if any((node.metadata.labels or {}).get(label) == "true" for node in facts.nodes):
        for name in facts.list_enabled_namespaces():
            if list_targets_of_accounts(facts.get_namespace_labels(name)):
                yield name


def find_cilium_identity_labels(facts: PlatformFacts) -> Iterator[str]:
    """Yield the label keys of mcs that make Cilium allocate a security identity for every pod.

    These labels have a unique value on each delegate or stand-in. Keys that Cilium's setting
    `labels` excludes are skipped.
    """
    unique = [facts.keys.proxy_uid_label] if TARGET in facts.roles else []
    unique += [facts.keys.stand_in_label] if {SOURCE, RELAY} <= {*facts.roles} else []
    for settings in facts.cilium_settings:
        patterns = [each.split(":", 1)[-1] for each in settings.data.get("labels", "").split()]
        included = [each for each in patterns if not each.startswith("!")]
        excluded = [each[1:] for each in patterns if each.startswith("!")]
        for label in unique:
            if _matches_any(included or [""], label) and not _matches_any(excluded, label):
                yield label


def find_cilium_policies(facts: PlatformFacts) -> Iterator[str]:
    """Yield Cilium's policies for enabled namespaces that have no default-deny NetworkPolicy.

    Cilium's policies alone do not isolate the remote pods of such a namespace.
    """
    exposed = {*facts.list_enabled_namespaces()} - {
        each.metadata.namespace
        for each in facts.network_policies
        if not each.spec.get("podSelector")
        and select_isolating_policies([each.spec], {})
        # An empty rule allows all connections.
        and all(each.spec.get("ingress") or ())
    }
    for policy in facts.cilium_policies:
        namespace = policy.metadata.namespace
        if namespace in exposed or (exposed and not namespace):
            yield _format_name(policy)


def find_unknown_network_plugin(facts: PlatformFacts) -> Iterator[str]:
    """Yield the value of the `network-plugin` annotation, unless it is `cilium` or `other`.

    Administrators set this annotation on the namespace of mcs to override the detection of Cilium.
    """
    if facts.network_plugin not in {"", "cilium", "other"}:
        yield facts.network_plugin


def find_service_quotas(facts: PlatformFacts) -> Iterator[str]:
    """Yield the ResourceQuotas that count the alias Services or the copied Services of mcs."""
    for quota in facts.quotas:
        namespace = quota.metadata.namespace
        counts_services = {"services", "count/services"} & {*(quota.spec.get("hard") or ())}
        if counts_services and (namespace == facts.namespace or facts.is_enabled(namespace)):
            yield _format_name(quota)


def _list_metrics_servers(facts: PlatformFacts) -> Iterator[tuple[str, str]]:
    """Yield the name and the command line of each Deployment that runs metrics-server."""
    for deployment in facts.system_deployments:
        for container in deployment.spec["template"]["spec"]["containers"]:
            if container["name"] == "metrics-server":
                words = [*container.get("command", ()), *container.get("args", ())]
                yield _format_name(deployment), " ".join(words)


def _find_annotated(facts: PlatformFacts, objects: Iterable[Object], key: str) -> Iterator[str]:
    for each in objects:
        if facts.is_enabled(each.metadata.namespace) and key in (each.metadata.annotations or {}):
            yield _format_name(each)


def _matches_any(patterns: Iterable[str], label: str) -> bool:
    try:
        return any(re.match(pattern, label) for pattern in patterns)
    except re.error:
        # Cilium uses the regular expressions of Go, some of which Python cannot parse.
        return False


def _format_name(item: Object) -> str:
    return f"{item.metadata.namespace}/{item.metadata.name}".removeprefix("/")
