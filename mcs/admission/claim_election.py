"""The rules for electing an existing pod because it mounts a claim whose data is remote."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.admission.not_elected import explain_adoption_obstacle, has_elect_annotation
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Namespace, Pod
from mcs.kubernetes.pods.source_features import find_source_features
from mcs.names import Keys

ELECTED_BY_CLAIM: Final = "by-claim/"
"""The beginning of the `elect` annotation of such a pod. The name of the claim follows."""


def build_claim_election_marks(pod: Pod, claim: str, cluster: str, keys: Keys) -> Json:
    """Return the metadata that elects a pod for a claim whose data is in `cluster`.

    The admission policy `mcs-agent-adoptions` selects the pod by the label, and verifies the claim
    that the annotation names.
    """
    if has_elect_annotation(pod.metadata.annotations or {}, keys):
        return {}
    return {
        "annotations": {keys.elect_annotation: ELECTED_BY_CLAIM + claim},
        "labels": {keys.volume_cluster_label: cluster},
    }


def explain_cannot_follow(
    pod: Pod, spec: Json, namespace: Namespace | None, keys: Keys, labels: Mapping[str, str]
) -> str:
    """Return why a pod cannot run in its claim's cluster and how to fix that, or "" if it can.

    `spec` is the pod's complete spec, and `labels` are the cluster labels of its source.
    """
    if obstacle := explain_adoption_obstacle(pod, namespace, keys):
        return f"cannot run there, because {obstacle}"
    used = find_source_features(pod, spec, keys, labels, may_stay=True)
    return used.list_messages(keys, "")[0].lstrip() if used.keep_in_source else ""
