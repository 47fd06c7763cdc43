"""The cloud role of a delegate that runs with a ServiceAccount of its target.

A webhook in the source may have written the source's role into the pod. That role usually does not
trust the tokens of the target.
"""

from __future__ import annotations

import contextlib
from typing import Final

from mcs.errors import NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import SERVICE_ACCOUNTS
from mcs.kubernetes.pods.admitted_identity import ADMITTED_IDENTITY, remove_source_cloud_roles
from mcs.kubernetes.pods.identity import get_account_name
from mcs.kubernetes.pods.implied_tolerations import decode_user_pod_sent_to_target
from mcs.names import NAMESPACE_ENABLED, TARGET_LABELS
from mcs.ports import Cluster
from mcs.projections.placement import Placement

CLOUD_ROLE_OF_SOURCE: Final = "CloudRoleOfSource"


async def prefer_cloud_role_of_target(
    cluster: Cluster, placement: Placement, spec: Json, user_pod: str
) -> str:
    """Remove the source's cloud role from a delegate's spec if the target's account has a role.

    Args:
        cluster: The API server of the target.
        placement: The placement of the delegate.
        spec: The spec of the delegate, which is changed in place.
        user_pod: The valid JSON that the source sent for the pod.

    Returns:
        A warning if the delegate keeps a role of the source, or else "".

    Raises:
        ClusterError: The ServiceAccount cannot be read. A later attempt may succeed.
    """
    is_local = placement.source == placement.target
    # A substring search is cheaper than decoding every pod.
    if placement.uses_source_identity or is_local or ADMITTED_IDENTITY not in user_pod:
        return ""
    admitted = decode_user_pod_sent_to_target(user_pod).admitted_identity
    if not admitted.variables:
        return ""
    name, annotations = get_account_name(spec), None
    with contextlib.suppress(NotFound):
        account = await cluster.get(SERVICE_ACCOUNTS, name, namespace=placement.namespace)
        annotations = account.metadata.annotations
    remaining = remove_source_cloud_roles(spec, admitted, annotations or {})
    if not remaining:
        return ""
    source, target = placement.source, placement.target
    return (
        f"{' and '.join(remaining)} comes from cluster {source}, but the pod's token comes from "
        f"{target}. Unless the cloud role trusts both clusters, give ServiceAccount {name} a role "
        f"in {target}, or label it {TARGET_LABELS}{target}={NAMESPACE_ENABLED} in {source}"
    )
