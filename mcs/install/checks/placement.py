"""Checks of what pods need to run in other clusters: namespaces, virtual nodes, Argo's results."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.install.checks.agent import ALIVE, HERE, JOINED, logs
from mcs.install.checks.check import Check, Problem, command, kubectl, missing_context
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.kubernetes.kinds import ROLES
from mcs.kubernetes.objects.referenced_objects import is_open_to
from mcs.kubernetes.objects.task_results import RESULTS_ROLE
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, SOURCE_LABELS, format_virtual_node_name

_ENABLED: Final = f"{NAMESPACE_LABEL}={NAMESPACE_ENABLED}"


def _label(facts: ClusterFacts, cluster: str, namespace: str, label: str) -> str:
    context = facts.contexts.get(cluster) or missing_context(cluster)
    return kubectl(context, "label", "namespace", namespace, label)


def _labelled(facts: ClusterFacts) -> Iterator[Problem]:
    others = [name for name in facts.targets() if name != facts.name]
    if not facts.is_source or not others:
        return
    for namespace in facts.enabled():
        if not facts.takers(namespace):
            yield Problem(
                f"namespace {namespace} has the label {_ENABLED} here only: its pods run in no "
                "other cluster",
                _label(facts, others[0], namespace, _ENABLED),
                warning=True,
            )
    for namespace in sorted({*facts.labels} - {*facts.enabled()}):
        for target, value in facts.takers(namespace).items():
            if facts.name in value.partition(";")[0].split(","):
                yield Problem(
                    f"{target} takes pods of {facts.name} in namespace {namespace}, which has no "
                    f"label {_ENABLED} here",
                    _label(facts, facts.name, namespace, _ENABLED),
                    warning=True,
                )


def _open(facts: ClusterFacts) -> Iterator[Problem]:
    if not facts.is_source:
        return
    for namespace in facts.enabled():
        takers = facts.takers(namespace)
        if takers and not any(is_open_to(facts.name, value) for value in takers.values()):
            label = f"{SOURCE_LABELS}{facts.name}={NAMESPACE_ENABLED}"
            yield Problem(
                f"no other cluster takes pods of {facts.name} in namespace {namespace}",
                _label(facts, next(iter(takers)), namespace, label),
                warning=True,
            )


def _accepted(facts: ClusterFacts) -> Iterator[Problem]:
    for namespace, refusal in sorted(facts.refusals.items()):
        yield Problem(
            f"namespace {namespace} refuses a small pod that asks for nothing special: "
            f"{refusal.text}",
            kubectl(facts.kubectl_context, "describe", "namespace", namespace),
            warning=refusal.some,
        )


def _virtual_nodes(facts: ClusterFacts) -> Iterator[Problem]:
    for target in facts.targets() if facts.is_source else ():
        if target not in facts.virtual_nodes:
            yield Problem(
                f"node {format_virtual_node_name(target)} is missing: no pod can run in {target}",
                logs(facts),
            )


def _reachable(facts: ClusterFacts) -> Iterator[Problem]:
    for target, node in sorted(facts.virtual_nodes.items()):
        if not node.address:
            yield Problem(
                f"node {format_virtual_node_name(target)} has no address: "
                "kubectl logs, exec and top do not "
                f"work for pods in {target}",
                "start the agent with --node-address, as `mcs manifests agent` does",
                warning=True,
            )
        elif node.error:
            yield Problem(
                f"the API server does not reach node {format_virtual_node_name(target)} "
                f"at {node.address}, for "
                f"kubectl logs, exec and top: {node.error}",
                "let API servers connect to the agent's pods, ports 10250 to 11249 (firewall)",
                warning=True,
            )


def _results(facts: ClusterFacts) -> Iterator[Problem]:
    for namespace in sorted(facts.workflows):
        if facts.state is None or facts.admits(facts.name, namespace) is None:
            continue  # it takes no pods
        role = facts.state.objects.get(facts.name, ROLES.name, RESULTS_ROLE, namespace)
        missing = [*facts.without_results, *([f"Role {RESULTS_ROLE}"] if role is None else [])]
        if missing:
            apply = kubectl(facts.kubectl_context, "apply", "-f", "-")
            yield Problem(
                f"steps of Argo Workflows in namespace {namespace} cannot run here: it lacks "
                f"{', '.join(missing)}",
                f"{command('mcs', 'manifests', 'argo', '--namespace', namespace)} | {apply}",
                warning=True,
            )


PLACEMENT: Final[tuple[Check[ClusterFacts], ...]] = (
    Check("virtual-nodes", "each target has a virtual node", _virtual_nodes, ALIVE),
    Check("kubelet", "kubectl logs and exec reach the agent", _reachable, ALIVE),
    Check("namespace-labels", "namespaces have the label in both clusters", _labelled, JOINED),
    Check(
        "open-namespaces",
        "another cluster takes the pods of each namespace",
        _open,
        (*JOINED, "namespace-labels"),
    ),
    Check("pods-accepted", "namespaces accept pods", _accepted, HERE),
    Check("argo", "steps of Argo Workflows can report results", _results, JOINED),
)
