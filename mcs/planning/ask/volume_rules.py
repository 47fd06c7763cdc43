"""Describes where a dry run stores claims, and checks their access modes.

The mcs scheduler leaves access modes to Kubernetes, so the dry run does not enforce them.
This module adds a caveat wherever they might keep a pod from starting.

Source: kubernetes.io/docs/concepts/storage/persistent-volumes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Sequence

from mcs.events.volumes import ClaimState
from mcs.kubernetes.objects.dependencies import CLAIM
from mcs.planning.ask.new_pods import NewPods, PredictedStart
from mcs.planning.workloads.manifest_objects import ManifestObject
from mcs.planning.workloads.rules import ManifestIndex
from mcs.planning.workloads.tekton_pods import is_affinity_assistant
from mcs.projections.claim_indexes import ClaimKey
from mcs.projections.state import State
from mcs.projections.volumes import get_claim
from mcs.text.reservations import join_first
from mcs.text.storage_consent import explain_staying_claim, list_sharing_targets
from mcs.text.styled_text import build_text, to_plain_text


def locate_claims(state: State, new: NewPods) -> dict[ClaimKey, str]:
    """Return the cluster of each claim after the dry run, or "" if its first pod would wait."""
    clusters = {}
    for key in new.reports:
        claim = get_claim(state, key)
        assert claim is not None
        stays = claim.state is ClaimState.LOCAL or explain_staying_claim(state, key, claim)
        clusters[key] = claim.cluster or (
            key.cluster if stays or list_sharing_targets(state, key) else ""
        )
    return clusters


def describe_claim_locations(
    state: State, new: NewPods, provisioned: Container[ClaimKey]
) -> list[str]:
    """Return notes that say where the claims of elected pods would be stored, and why."""
    names = defaultdict[str, list[str]](list)
    for key, cluster in locate_claims(state, new).items() if new.is_elected else ():
        before = new.reports[key]
        if not before.cluster and (sharing := list_sharing_targets(state, key)):
            text = f"is shared with {', '.join(sharing)}"
        elif reason := explain_staying_claim(state, key, before):
            text = f"would stay in {key.cluster}, because {reason}"
        elif cluster:
            verb = "would be" if key in provisioned else "is"
            text = f"{verb} stored in {cluster}, so pods can mount it only there"
        else:
            text = "would be stored in the cluster where it is first used"
        names[text].append(key.name)
    return [f"the data of {_format_claims(claims)} {text}" for text, claims in names.items()]


def _format_claims(names: Sequence[str]) -> str:
    listed = to_plain_text(join_first([build_text(name) for name in names]))
    return f"claims {listed}" if len(names) > 1 else f"claim {listed}"


def check_volume_rules(objects: ManifestIndex, templates: Sequence[NewPods]) -> None:
    """Add a caveat to each template with a claim that might not be usable on the chosen nodes."""
    # The claims of a template are not checked, because the steps of a workflow can take turns.
    declared = set(objects.list_all_objects())
    users = defaultdict[ManifestObject, list[NewPods]](list)
    for new in templates:
        for name in new.claims:
            claim = objects.find(("", CLAIM), name, new.template.namespace)
            if claim is not None and claim in declared:
                users[claim].append(new)
    for claim, sharing in users.items():
        starts = [start for new in sharing for start in new.starts.values()]
        # Tekton runs all tasks that use the claim on one node, together with a pod that it calls
        # the affinity assistant. The nodes that the dry run chose are therefore ignored.
        if any(is_affinity_assistant(new.template) for new in sharing):
            starts = [start._replace(node="") for start in starts]
        if problem := _find_problem(claim, starts):
            for new in sharing:
                new.caveats.append(problem)


def _find_problem(claim: ManifestObject, starts: Sequence[PredictedStart]) -> str:
    modes = claim.get_object("spec").list_texts("accessModes")
    # With shared storage, each cluster has its own claim of this name.
    clusters = {start.cluster for start in starts}
    nodes = {(start.cluster, start.node) for start in starts}
    if modes == ["ReadWriteOncePod"] and len(starts) > len(clusters):
        return f"only one pod can use {claim.title}: give each pod its own claim"
    if modes == ["ReadWriteOnce"] and len(nodes) > len(clusters):
        return (
            f"only one node can attach {claim.title}, but its pods may get different nodes: use "
            "ReadWriteMany, or give each pod its own claim"
        )
    return ""
