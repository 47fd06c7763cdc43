"""The restrictions that the volumes in the input put on the nodes of their pods.

The mcs scheduler leaves these restrictions to Kubernetes, so the dry run does not enforce them.
This module adds a caveat wherever they might keep a pod from starting.

Source: kubernetes.io/docs/concepts/storage/persistent-volumes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from mcs.kubernetes.objects.dependencies import CLAIM
from mcs.planning.ask.new_pods import NewPods, PredictedStart
from mcs.planning.workloads.manifest_objects import ManifestObject
from mcs.planning.workloads.rules import ManifestIndex
from mcs.planning.workloads.tekton_pods import is_affinity_assistant


def check_volume_rules(objects: ManifestIndex, templates: Sequence[NewPods]) -> None:
    """Add a caveat to each template with a claim that might not be usable on the chosen nodes."""
    users = defaultdict[ManifestObject, list[NewPods]](list)
    for new in templates:
        for name in new.claims:
            if claim := objects.find(("", CLAIM), name, new.template.namespace):
                users[claim].append(new)
    for claim, sharing in users.items():
        starts = [start for new in sharing for start in new.starts.values()]
        # Tekton runs all tasks that use the claim on one node, together with a pod that it calls
        # the affinity assistant. The nodes that the dry run chose are therefore ignored.
        if any(is_affinity_assistant(new.template) for new in sharing):
            starts = [start._replace(node="") for start in starts]
        if problem := _find_problem(objects, claim, starts):
            for new in sharing:
                new.caveats.append(problem)


def _find_problem(
    objects: ManifestIndex, claim: ManifestObject, starts: Sequence[PredictedStart]
) -> str:
    spec = claim.get_object("spec")
    modes = spec.list_texts("accessModes")
    # Each cluster has its own claim of this name.
    clusters = {start.cluster for start in starts}
    nodes = {(start.cluster, start.node) for start in starts}
    if modes == ["ReadWriteOncePod"] and len(starts) > len(clusters):
        return f"only one pod can use {claim.title}: give each pod its own claim"
    if modes == ["ReadWriteOnce"] and len(nodes) > len(clusters):
        return (
            f"only one node can attach {claim.title}, but its pods may get different nodes: use "
            "ReadWriteMany, or give each pod its own claim"
        )
    volume = objects.find(("", "PersistentVolume"), spec.get_text("volumeName"), None)
    if starts and volume is not None and volume.get_object("spec").has("nodeAffinity"):
        return f"mcs does not check the node affinity of {volume.title}"
    return ""
