"""The PersistentVolumeClaims that a pod mounts."""

from __future__ import annotations

from mcs.kubernetes.kinds import Pod


def list_mounted_claims(pod: Pod) -> list[str]:
    """Return the names of a pod's claims, including those of its generic ephemeral volumes."""
    names = []
    for volume in pod.spec.volumes or ():
        if volume.persistent_volume_claim is not None:
            names.append(volume.persistent_volume_claim.claim_name)
        elif volume.ephemeral is not None:
            names.append(f"{pod.metadata.name}-{volume.name}")
    return names
