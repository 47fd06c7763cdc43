"""The abilities that need consent, and their state for each source and target."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

from mcs.install.checks.consent import source_grants, target_grants
from mcs.install.checks.consent.facts import ConsentFacts
from mcs.install.checks.consent.findings import ClusterPair, ConsentFinding, GrantState
from mcs.settings import SOURCE, TARGET

_Check = Callable[[ClusterPair], Iterable[ConsentFinding]]


def _check_target_relay(pair: ClusterPair) -> Iterable[ConsentFinding]:
    return source_grants.check_relay(pair.target)


RUN_PODS: Final = "pods"
ABILITIES: Final[dict[str, tuple[_Check | None, _Check]]] = {
    RUN_PODS: (source_grants.check_pods, target_grants.check_pods),
    "exec": (None, target_grants.check_exec),
    "services": (source_grants.check_services, _check_target_relay),
    "source-accounts": (source_grants.check_accounts, _check_target_relay),
    "target-accounts": (None, target_grants.check_accounts),
    "new-volumes": (source_grants.check_storage, target_grants.check_storage),
    "target-volumes": (None, target_grants.check_existing_volumes),
    "priorities": (None, target_grants.check_priorities),
    "scale-up": (None, target_grants.check_scale_up),
}
"""The check of the source and the check of the target for each ability."""


class AbilityResult(NamedTuple):
    """The consent for one ability of a source's pods in a target.

    Attributes:
        findings: Each finding, after the name of the cluster that it concerns.
    """

    source: str
    target: str
    ability: str
    findings: Sequence[tuple[str, ConsentFinding]]

    @property
    def state(self) -> GrantState:
        """The state that results from the findings of both clusters."""
        return min((each.state for _, each in self.findings), key=list(GrantState).index)


def check_abilities(namespace: str, clusters: Sequence[ConsentFacts]) -> list[AbilityResult]:
    """Check every ability for each pair of a source and another cluster that is a target."""
    return [
        _check_ability(ClusterPair(namespace, source, target), ability)
        for source in clusters
        for target in clusters
        if source is not target and SOURCE in source.roles and TARGET in target.roles
        for ability in ABILITIES
    ]


def can_run_remotely(results: Iterable[AbilityResult]) -> bool:
    """Return whether some target is known to accept pods of some source."""
    states = {each.state for each in results if each.ability == RUN_PODS}
    return bool(states & {GrantState.GRANTED, GrantState.PARTIAL})


def _check_ability(pair: ClusterPair, ability: str) -> AbilityResult:
    findings = []
    for cluster, check in zip((pair.source, pair.target), ABILITIES[ability], strict=True):
        if check and cluster.error:
            findings.append((cluster.name, ConsentFinding(GrantState.UNKNOWN, cluster.error)))
        elif check:
            findings += [(cluster.name, each) for each in check(pair)]
    return AbilityResult(pair.source.name, pair.target.name, ability, findings)
