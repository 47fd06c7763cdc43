"""The table of platforms and add-ons that need a setting, or that limit remote pods.

The dry runs in `mcs.install.checks.collectors.dry_runs` find conflicts with admission policies that
this table does not list.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from mcs.install.checks import platform_signs as signs
from mcs.install.checks.agent import NEEDS_INSTALLATION
from mcs.install.checks.check import HealthCheckDefinition, HealthProblem, format_short_list
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.platform_facts import PlatformFacts
from mcs.networking.cilium_policies import NETWORK_PLUGIN_ANNOTATION
from mcs.settings import RELAY, SOURCE, TARGET


class PlatformRule(NamedTuple):
    """A conflict between mcs and a platform or add-on.

    Attributes:
        name: The name of the platform or add-on.
        roles: The rule applies only to a cluster that has all of these roles.
        find: A function that yields the names of the objects that show the conflict.
        effect: What goes wrong. `{found}` stands for the names of those objects.
        remedy: What the user can do. The text may contain fields such as `{facts.namespace}`.
    """

    name: str
    roles: tuple[str, ...]
    find: Callable[[PlatformFacts], Iterable[str]]
    effect: str
    remedy: str


_IDENTITY_PAGE: Final = "(see docs/workloads/identity.md)"
PLATFORM_RULES: Final = (
    PlatformRule(
        "GKE Autopilot",
        (SOURCE,),
        signs.find_autopilot_nodes,
        "this cluster cannot be a source, because it rejects admission policies for nodes",
        "install mcs in this cluster with --target-only",
    ),
    PlatformRule(
        "AKS Automatic or Deployment Safeguards",
        (SOURCE,),
        signs.find_node_edit_constraints,
        "constraint {found} forbids changes to nodes, which can block the virtual nodes of mcs",
        "set Deployment Safeguards to the level Warn, or install mcs with --target-only",
    ),
    PlatformRule(
        "OpenShift",
        (SOURCE,),
        signs.find_services_without_topology_hints,
        "Service {found} gets no topology hints, because virtual nodes have no zone",
        "replace the Service's topology annotation with `spec.trafficDistribution: PreferClose`",
    ),
    PlatformRule(
        "metrics-server",
        (SOURCE,),
        signs.find_metrics_servers_without_host_names,
        "Deployment {found} ignores the address of virtual nodes, so remote pods have no metrics",
        "add Hostname to the option --kubelet-preferred-address-types of metrics-server",
    ),
    PlatformRule(
        "metrics-server",
        (SOURCE,),
        signs.find_metrics_servers_with_fixed_port,
        "Deployment {found} ignores the ports of virtual nodes, so remote pods have no metrics",
        "let metrics-server use HTTPS, and start it with --kubelet-use-node-status-port",
    ),
    PlatformRule(
        "Service mesh",
        (SOURCE,),
        signs.find_sidecar_namespaces,
        "pods in namespace {found} get a sidecar that works only in this cluster, so mcs keeps "
        "them here",
        "turn off sidecar injection for the pods that should run in other clusters",
    ),
    PlatformRule(
        "Istio ambient mode",
        (SOURCE,),
        signs.find_ambient_namespaces,
        "remote pods of namespace {found} are outside the mesh, so they have no mutual TLS and "
        "its authorization policies do not protect them",
        "elect only pods that do not need the mesh, and label them istio.io/dataplane-mode=none",
    ),
    PlatformRule(
        "Service mesh",
        (RELAY,),
        signs.find_meshed_namespaces,
        "the relay is outside the mesh, so it cannot reach pods in namespace {found} that require "
        "mutual TLS",
        "allow plain TCP on the ports that clients in other clusters use",
    ),
    PlatformRule(
        "GKE load balancer",
        (SOURCE,),
        signs.find_services_with_endpoint_groups,
        "Service {found} uses network endpoint groups, which cannot contain remote pods",
        "serve remote pods through node ports, or through an ingress controller in this cluster",
    ),
    PlatformRule(
        "AWS load balancer",
        (SOURCE,),
        signs.find_target_groups_of_pods,
        "TargetGroupBinding {found} has pods as targets, and a remote pod among them stops the "
        "updates of its security group rules",
        "use the target type `instance`, or an ingress controller in this cluster",
    ),
    PlatformRule(
        "EKS Pod Identity",
        (SOURCE,),
        signs.find_pod_identity_accounts,
        "pods of ServiceAccount {found} get their IAM role only on the nodes of this cluster",
        f"use IRSA, or give the account a role in each target {_IDENTITY_PAGE}",
    ),
    PlatformRule(
        "GKE Workload Identity",
        (SOURCE,),
        signs.find_workload_identity_accounts,
        "pods of ServiceAccount {found} get their IAM identity only on the nodes of this cluster",
        f"use a projected token, or give the account an identity in each target {_IDENTITY_PAGE}",
    ),
    PlatformRule(
        "GKE Workload Identity",
        (SOURCE, RELAY),
        signs.find_namespaces_that_lend_gke_principals,
        "namespace {found} lends its ServiceAccounts, but remote pods cannot get the IAM roles of "
        "those accounts from the metadata server",
        f"if remote pods call Google Cloud APIs, give them a projected token {_IDENTITY_PAGE}",
    ),
    PlatformRule(
        "Cilium",
        (),
        signs.find_cilium_identity_labels,
        "each remote pod uses one of Cilium's 65,535 identities, because of the label {found}",
        "before you run thousands of remote pods, add `!{facts.keys.proxy_uid_label} "
        "!{facts.keys.stand_in_label}` to Cilium's setting `labels`",
    ),
    PlatformRule(
        "Cilium",
        (SOURCE, RELAY),
        signs.find_cilium_policies,
        "policy {found} does not isolate remote pods, because only NetworkPolicies can do that",
        "add a default-deny NetworkPolicy to each namespace that relies on Cilium's policies",
    ),
    PlatformRule(
        "Cilium",
        (),
        signs.find_unknown_network_plugin,
        f"mcs ignores the value `{{found}}` of the annotation {NETWORK_PLUGIN_ANNOTATION}",
        "set that annotation of the namespace {facts.namespace} to `cilium` or `other`",
    ),
    PlatformRule(
        "Service quota",
        (TARGET, RELAY),
        signs.find_service_quotas,
        "ResourceQuota {found} also counts the Services that mcs creates for remote pods",
        "in the namespace of mcs, allow one Service for each Service that a source opens to this "
        "cluster. In other namespaces, allow one for each Service that selects remote pods",
    ),
)


def find_platform_problems(facts: PlatformFacts) -> Iterator[HealthProblem]:
    """Yield a warning for each known conflict between mcs and a cluster's platform or add-ons.

    A further warning appears if some of the cluster's objects could not be read.
    """
    for rule in PLATFORM_RULES:
        if {*rule.roles} <= {*facts.roles} and (found := sorted(rule.find(facts))):
            effect = rule.effect.format(found=format_short_list(found))
            remedy = rule.remedy.format(facts=facts)
            yield HealthProblem(f"{rule.name}: {effect}", remedy, warning=True)
    if facts.unread:
        yield HealthProblem(
            f"some checks are incomplete: {min(facts.unread)}",
            "run `mcs check` again as a cluster administrator",
            warning=True,
        )


def _check_platform(facts: ClusterFacts) -> Iterator[HealthProblem]:
    return find_platform_problems(facts.platform_facts)


def _check_dry_runs(facts: ClusterFacts) -> Iterator[HealthProblem]:
    for refusal in facts.refused_objects:
        yield HealthProblem(
            f"the agent cannot create {refusal.subject}: {refusal.message}",
            "change the policy or quota that the message names, or exempt these objects from it",
            warning=True,
        )
    if facts.dry_run_error:
        yield HealthProblem(
            f"admission policies could not be checked: {facts.dry_run_error}",
            "run `mcs check` again as a user who may impersonate the agent's ServiceAccount",
            warning=True,
        )


PLATFORM_CHECKS: Final[tuple[HealthCheckDefinition[ClusterFacts], ...]] = (
    HealthCheckDefinition(
        "platform",
        "the platform and its add-ons support remote pods",
        _check_platform,
        NEEDS_INSTALLATION,
    ),
    HealthCheckDefinition(
        "dry-runs",
        "admission policies accept the agent's objects",
        _check_dry_runs,
        (*NEEDS_INSTALLATION, "agent-rights", "domain", "virtual-nodes"),
    ),
)
