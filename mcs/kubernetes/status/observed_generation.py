"""The `observedGeneration` of a proxy, which shows that a change to its spec has reached a kubelet.

The target reports the digest of the user's spec on which the delegate's kubelet has based the
status. Once that digest matches the proxy's current spec, the proxy's generation is observed.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Pod
from mcs.kubernetes.pods.mirror_record import compute_spec_digest
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.kubernetes.status.delegate_status import RESIZE_CONDITIONS, DelegateStatus
from mcs.names import Keys

_KUBELET_CONDITIONS: Final = frozenset(
    {"PodScheduled", "PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready"}
    | {*RESIZE_CONDITIONS}
)
"""The conditions in which a kubelet sets `observedGeneration`."""


def find_observed_generation(proxy: Pod, observed: DelegateStatus, keys: Keys) -> int:
    """Return the latest generation of a proxy that its delegate's kubelet has seen, or 0."""
    metadata, shown = proxy.metadata, proxy.status.observed_generation
    # Reconstructing the user's pod is expensive, so it is done only while a generation is pending.
    if shown >= metadata.generation or not observed.spec_digest or metadata.deletion_timestamp:
        return shown
    try:
        digest = compute_spec_digest(reconstruct_user_pod(proxy, keys).spec)
    except BadManifest:
        return shown
    return metadata.generation if digest == observed.spec_digest else shown


def add_generation_to_conditions(
    proxy: Pod, changed: Iterable[Json], wanted: Iterable[Condition], generation: int
) -> list[Json]:
    """Return the conditions for a status patch, with the `observedGeneration` that each needs.

    Args:
        proxy: The proxy.
        changed: The conditions that the patch changes anyway.
        wanted: All conditions that the proxy should have.
        generation: The result of `find_observed_generation`.
    """
    patched = {str(item["type"]): item for item in changed}
    is_newer = generation > proxy.status.observed_generation
    for item in wanted:
        if generation and item.type in _KUBELET_CONDITIONS and (is_newer or item.type in patched):
            condition = patched.get(item.type, {"type": item.type})
            patched[item.type] = {**condition, "observedGeneration": generation}
    return [*patched.values()]
