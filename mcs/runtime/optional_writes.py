"""Pod patches that succeed even if admission refuses some of their labels or annotations."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mcs.errors import Busy, ClusterError, Unreachable
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.optional_metadata import (
    ANNOTATIONS,
    MetadataKey,
    build_single_key_patch,
    list_optional_keys,
    omit_keys,
)
from mcs.names import Keys
from mcs.ports import Cluster
from mcs.runtime.pod_writes import patch_pod

MAX_SINGLE_WRITES: Final = 32
"""The maximum number of keys to retry one by one after a refusal. The rest count as refused."""


def may_be_refusal(error: ClusterError) -> bool:
    """Return whether an error may mean that an admission webhook or policy denied the request.

    A webhook can choose any status code, so only overload and connection failures are ruled out.
    """
    return not isinstance(error, Busy) and not (isinstance(error, Unreachable) and not error.code)


async def patch_pod_skipping_refused_keys(
    cluster: Cluster,
    pod: Pod,
    patch: Json,
    keys: Keys,
    subresource: str = "",
    *,
    is_refusal: Callable[[ClusterError], bool] = may_be_refusal,
) -> tuple[Pod, dict[MetadataKey, str]]:
    """Patch a pod, skipping any labels and annotations that the API server refuses.

    Only the keys that mcs copies between a proxy and its delegate can be skipped.

    After a refusal, each key gets its own request. The rest of the patch comes last, because a
    controller that sees a finished pod expects the pod's results in its annotations.

    Returns:
        The patched pod, and the error message for each refused key.

    Raises:
        ClusterError: A request failed for a reason other than a copied label or annotation.
    """
    record = MetadataKey(ANNOTATIONS, keys.mirrored_digests_annotation)

    async def try_patch(part: Json) -> str | None:
        nonlocal pod
        try:
            pod = await patch_pod(cluster, pod, part, subresource)
        except ClusterError as error:
            has_record = record.name in get_dict(get_dict(part, "metadata"), ANNOTATIONS)
            if not is_refusal(error) or not (has_record or list_optional_keys(part, keys)):
                raise
            return error.message
        return None

    if (message := await try_patch(patch)) is None:
        return pod, {}
    optional = list_optional_keys(patch, keys)
    refused = dict.fromkeys(optional[MAX_SINGLE_WRITES:], message)
    for key in optional[:MAX_SINGLE_WRITES]:
        if (message := await try_patch(build_single_key_patch(pod, patch, key, keys))) is not None:
            refused[key] = message
    # This request is sent even if it changes nothing. If it fails too, the keys were not the cause.
    if (message := await try_patch(omit_keys(pod, patch, optional, keys))) is not None:
        refused[record] = message
        await try_patch(omit_keys(pod, patch, {*optional, record}, keys))
    return pod, refused
