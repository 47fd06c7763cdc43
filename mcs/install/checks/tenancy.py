"""The check of a target's TenancyPolicy, for the mistakes that its schema cannot reveal."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.events.tenancy import ReportedSourceRule
from mcs.events.volumes import ANY_CLASS
from mcs.install.checks.agent import NEEDS_MEMBERSHIP
from mcs.install.checks.check import HealthCheckDefinition, HealthProblem, format_kubectl_command
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.kubernetes.objects.tenancy import POLICY_NAME
from mcs.names import ALL_SOURCES
from mcs.projections.state import State
from mcs.projections.tenancy import list_source_rules
from mcs.projections.volumes import list_storage_profiles


def _check_tenancy_policy(facts: ClusterFacts) -> Iterator[HealthProblem]:
    if facts.state is None:
        return
    edit = format_kubectl_command(facts.kubectl_context, "edit", "tenancypolicy", POLICY_NAME)
    for source, rule in sorted(list_source_rules(facts.state, facts.name).items()):
        entry = f"the entry {source} of the TenancyPolicy"
        if rule.problem:
            yield HealthProblem(f"{entry} is invalid, and admits no pods: {rule.problem}", edit)
        for text in _list_unknown_names(facts.state, facts.name, source, rule):
            yield HealthProblem(f"{entry} {text}", edit, warning=True)


def _list_unknown_names(
    state: State, target: str, source: str, rule: ReportedSourceRule
) -> Iterator[str]:
    """Describe each name in a rule that refers to nothing, and is probably misspelled."""
    member = state.membership.members.get(source)
    if source != ALL_SOURCES and (member is None or member.removed or source == target):
        yield "has no effect, because no other cluster of the federation has that name"
    for name in rule.priority_classes or ():
        if state.objects.get_priority_class(target, name) is None:
            yield f"names the PriorityClass {name}, which does not exist"
    classes = list_storage_profiles(state, target)
    for name in rule.storage_classes:
        if name != ANY_CLASS and name not in classes:
            yield f"names the StorageClass {name}, which does not exist"
    pools = {node.pool for node in state.inventory.nodes.get(target, {}).values()}
    for name in rule.node_pools or ():
        if name not in pools and (target, name) not in state.inventory.prospects.pools:
            yield f"names the node pool {name}, which has no nodes and cannot scale up"


TENANCY_CHECK: Final[HealthCheckDefinition[ClusterFacts]] = HealthCheckDefinition(
    "tenancy-policy", "the TenancyPolicy is valid", _check_tenancy_policy, NEEDS_MEMBERSHIP
)
