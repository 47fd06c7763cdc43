"""Explains to the users of `mcs why` and `mcs ask` why a claim gets its volume in its source."""

from __future__ import annotations

import shlex

from mcs.events.volumes import ClaimState, ReportedClaim, choose_storage_class
from mcs.kubernetes.consent import ALL_TARGETS, includes_target
from mcs.kubernetes.objects.dependencies import CLAIM
from mcs.names import NAMESPACE_ENABLED, STORAGE_LABELS
from mcs.projections.claim_indexes import ClaimKey
from mcs.projections.state import State
from mcs.projections.tenancy import get_source_rule
from mcs.projections.volumes import get_storage_targets, list_storage_profiles


def list_sharing_targets(state: State, key: ClaimKey) -> list[str]:
    """Return the targets that label their own claim of this name as shared storage."""
    return [
        name
        for name in sorted(state.objects.clusters.keys() - {key.cluster})
        if (allowed := state.objects.get_allowed_sources(name, CLAIM, key.name, key.namespace))
        and allowed.is_open_to(key.cluster)
    ]


def explain_staying_claim(state: State, key: ClaimKey, claim: ReportedClaim) -> str:
    """Return a clause that says why a claim without a volume cannot follow its pod, or ""."""
    if claim.state is not ClaimState.NEW:
        return claim.problem if claim.state is ClaimState.LOCAL else ""
    consent = get_storage_targets(state, key.cluster, key.namespace)
    members = state.membership.members.values()
    others = {each.name for each in members if "target" in each.roles and not each.removed}
    targets = [name for name in others - {key.cluster} if includes_target(consent, name)]
    if not targets:
        example = min(others - {key.cluster}, default=ALL_TARGETS)
        label = f"{STORAGE_LABELS}{example}={NAMESPACE_ENABLED}"
        return (
            f"the namespace allows no target to store its data. To allow {example}, for example, "
            f"run `kubectl label namespace {shlex.quote(key.namespace)} {label}`"
        )
    for target in targets:
        allowed = get_source_rule(state, target, key.cluster).storage_classes
        if choose_storage_class(claim.storage_class, allowed, list_storage_profiles(state, target)):
            return ""
    needed = f"StorageClass {claim.storage_class}" if claim.storage_class else "a StorageClass"
    return f"no allowed target offers {needed} under storage.classes in its TenancyPolicy"
