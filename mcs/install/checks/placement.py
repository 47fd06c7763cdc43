"""Checks that pods can run remotely, which cover namespaces, virtual nodes and Argo Workflows."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.decisions.constraints.namespace_rules import check_namespace_on_demand
from mcs.install.checks.agent import (
    NEEDS_HEARTBEAT,
    NEEDS_INSTALLATION,
    NEEDS_MEMBERSHIP,
    format_logs_command,
)
from mcs.install.checks.check import (
    HealthCheckDefinition,
    HealthProblem,
    format_context_placeholder,
    format_kubectl_command,
    format_shell_command,
)
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.kubelet import KUBELET_CHECKS
from mcs.kubernetes.consent import includes_target
from mcs.kubernetes.kinds import ROLES
from mcs.kubernetes.objects.referenced_objects import source_may_use_object
from mcs.kubernetes.objects.task_results import RESULTS_ROLE
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, SOURCE_LABELS, format_virtual_node_name
from mcs.projections.equivalence import EquivalenceKey

_ENABLED: Final = f"{NAMESPACE_LABEL}={NAMESPACE_ENABLED}"


def _format_label_command(facts: ClusterFacts, cluster: str, namespace: str, label: str) -> str:
    context = facts.contexts.get(cluster) or format_context_placeholder(cluster)
    return format_kubectl_command(context, "label", "namespace", namespace, label)


def _list_namespaces_that_need_labels(facts: ClusterFacts) -> Iterator[str]:
    """Yield the enabled namespaces of a source, except those that a target creates on demand."""
    state = facts.state
    for namespace in facts.list_enabled_namespaces():
        pods = EquivalenceKey(facts.name, namespace, "", b"")
        if state is None or not any(
            check_namespace_on_demand(state, pods, name) is True for name in facts.list_targets()
        ):
            yield namespace


def _check_namespace_labels(facts: ClusterFacts) -> Iterator[HealthProblem]:
    """Report namespaces that are enabled for mcs in a source but not in a target, or vice versa."""
    others = [name for name in facts.list_targets() if name != facts.name]
    if not facts.is_source or not others:
        return
    for namespace in _list_namespaces_that_need_labels(facts):
        if not facts.find_targets_with_enabled_namespace(namespace):
            yield HealthProblem(
                f"namespace {namespace} has the label {_ENABLED} only in this cluster, so its pods "
                "cannot run in other clusters",
                _format_label_command(facts, others[0], namespace, _ENABLED),
                warning=True,
            )
    for namespace in sorted({*facts.labels} - {*facts.list_enabled_namespaces()}):
        for target, value in facts.find_targets_with_enabled_namespace(namespace).items():
            if facts.name in value.partition(";")[0].split(","):
                yield HealthProblem(
                    f"{target} accepts pods from {facts.name} in namespace {namespace}, but the "
                    f"namespace lacks the label {_ENABLED} in {facts.name}",
                    _format_label_command(facts, facts.name, namespace, _ENABLED),
                    warning=True,
                )


def _check_allowed_sources(facts: ClusterFacts) -> Iterator[HealthProblem]:
    """Report namespaces that mcs is enabled for, but whose pods no target accepts."""
    if not facts.is_source:
        return
    for namespace in _list_namespaces_that_need_labels(facts):
        targets = facts.find_targets_with_enabled_namespace(namespace)
        if targets and not any(
            source_may_use_object(facts.name, value) for value in targets.values()
        ):
            label = f"{SOURCE_LABELS}{facts.name}={NAMESPACE_ENABLED}"
            yield HealthProblem(
                f"no other cluster accepts pods from {facts.name} in namespace {namespace}",
                _format_label_command(facts, next(iter(targets)), namespace, label),
                warning=True,
            )


def _check_pods_accepted(facts: ClusterFacts) -> Iterator[HealthProblem]:
    for namespace, refusal in sorted(facts.refusals.items()):
        yield HealthProblem(
            f"namespace {namespace} rejects a minimal test pod: {refusal.text}",
            format_kubectl_command(facts.kubectl_context, "describe", "namespace", namespace),
            warning=refusal.is_partial,
        )


def _check_virtual_nodes(facts: ClusterFacts) -> Iterator[HealthProblem]:
    for target in facts.list_targets() if facts.is_source else ():
        if target not in facts.virtual_nodes:
            yield HealthProblem(
                f"node {format_virtual_node_name(target)} is missing: no pod can run in {target}",
                format_logs_command(facts),
            )


def _check_lent_accounts(facts: ClusterFacts) -> Iterator[HealthProblem]:
    for (namespace, name), bindings in sorted(facts.lent_account_bindings.items()):
        yield HealthProblem(
            f"ServiceAccount {namespace}/{name} is lent to other clusters, which can use its "
            f"permissions outside the namespace: {', '.join(bindings)}",
            "remove these bindings, or lend only accounts that lack them",
            warning=True,
        )


def _check_argo_results(facts: ClusterFacts) -> Iterator[HealthProblem]:
    """Report namespaces that lack the CRDs or RBAC that remote Argo Workflows steps need.

    Without these objects, a step from another cluster cannot report its results.
    """
    for namespace in sorted(facts.workflows):
        if facts.state is None or facts.get_allowed_sources(facts.name, namespace) is None:
            # mcs is not enabled for this namespace in this cluster. No remote workflow step can run
            # in the namespace, so it does not need the Argo objects.
            continue
        if any(
            includes_target(facts.state.objects.get_consent(source, namespace).identity, facts.name)
            for source in facts.state.membership.members
            if source != facts.name
        ):
            # Steps that keep their identity report their results directly to their source.
            continue
        role = facts.state.objects.get(facts.name, ROLES.name, RESULTS_ROLE, namespace)
        missing = [*facts.missing_argo_objects, *([f"Role {RESULTS_ROLE}"] if role is None else [])]
        if missing:
            apply = format_kubectl_command(facts.kubectl_context, "apply", "-f", "-")
            yield HealthProblem(
                f"steps of Argo Workflows in namespace {namespace} cannot run in this cluster, "
                f"which lacks {', '.join(missing)}",
                format_shell_command("mcs", "manifests", "argo", "--namespace", namespace)
                + f" | {apply}",
                warning=True,
            )


PLACEMENT_CHECKS: Final[tuple[HealthCheckDefinition[ClusterFacts], ...]] = (
    HealthCheckDefinition(
        "virtual-nodes", "each target has a virtual node", _check_virtual_nodes, NEEDS_HEARTBEAT
    ),
    *KUBELET_CHECKS,
    HealthCheckDefinition(
        "namespace-labels",
        "namespaces have the label in both clusters",
        _check_namespace_labels,
        NEEDS_MEMBERSHIP,
    ),
    HealthCheckDefinition(
        "open-namespaces",
        "another cluster accepts the pods of each namespace",
        _check_allowed_sources,
        (*NEEDS_MEMBERSHIP, "namespace-labels"),
    ),
    HealthCheckDefinition(
        "pods-accepted", "namespaces accept pods", _check_pods_accepted, NEEDS_INSTALLATION
    ),
    HealthCheckDefinition(
        "lent-accounts",
        "lent ServiceAccounts have permissions only in their namespace",
        _check_lent_accounts,
        NEEDS_INSTALLATION,
    ),
    HealthCheckDefinition(
        "argo", "steps of Argo Workflows can report results", _check_argo_results, NEEDS_MEMBERSHIP
    ),
)
