"""Tolerations that a pod has although its user did not declare them.

There are two kinds:

- A pod that requests an extended resource, such as `nvidia.com/gpu`, tolerates the NoSchedule taint
  with that key. The ExtendedResourceToleration plugin does this on GKE, EKS and AKS.
- Admission in the source may have added others: a RuntimeClass, PodTolerationRestriction or a
  mutating webhook.

The scheduler relies on both kinds in every cluster. The executor therefore adds them to the pod in
a cluster that has a matching taint.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod, PodSpec, TolerationSpec
from mcs.kubernetes.pods.admitted_identity import AdmittedIdentity

ADMITTED_TOLERATIONS: Final = "admittedTolerations"
"""The JSON key of `UserPodSentToTarget.admitted_tolerations`."""


class UserPodSentToTarget(Pod, frozen=True, kw_only=True):
    """The user's pod as sent to a target, with the values from admission in the source."""

    admitted_tolerations: tuple[TolerationSpec, ...] = ()
    admitted_identity: AdmittedIdentity = AdmittedIdentity()
    admitted_ids: dict[str, tuple[str, ...]] = {}


_sent_pods: Final = msgspec.json.Decoder(UserPodSentToTarget)


def decode_user_pod_sent_to_target(text: str) -> UserPodSentToTarget:
    """Decode the pod that a source has sent.

    Raises:
        BadManifest: The text is not a valid pod.
    """
    try:
        return _sent_pods.decode(text)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise BadManifest(f"unreadable manifest: {error}") from error


def is_portable_toleration(toleration: Json) -> bool:
    """Return whether a toleration that the source's admission plugins added applies in targets.

    Each cluster decides for itself which node conditions its pods tolerate, and for how long.
    """
    return not str(toleration.get("key")).startswith("node.kubernetes.io/")


def find_admission_tolerations(
    spec: PodSpec, admission_tolerations: Sequence[TolerationSpec] = ()
) -> list[TolerationSpec]:
    """Return the tolerations that a pod gets from admission plugins and that `spec` does not list.

    Args:
        spec: The spec of a pod, with its requests defaulted from its limits.
        admission_tolerations: The tolerations that admission added in the source.
    """
    resources = {
        name
        for container in (*spec.containers, *(spec.init_containers or ()))
        if container.resources is not None
        for name, amount in (container.resources.requests or {}).items()
        # Charts often request zero GPUs by default. Such a pod does not belong on a GPU node.
        if "/" in name and "kubernetes.io/" not in name and amount not in {0, "0"}
    }
    if not resources and not admission_tolerations:
        return []
    for_resources = [
        TolerationSpec(key=name, operator="Exists", effect="NoSchedule")
        for name in sorted(resources)
    ]
    declared = set(spec.tolerations or ())
    return [
        toleration
        for toleration in dict.fromkeys((*admission_tolerations, *for_resources))
        if toleration not in declared
    ]
