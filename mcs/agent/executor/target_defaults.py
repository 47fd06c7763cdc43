"""Adjusts a delegate's spec, so that it gets the target's user IDs and image pull secrets."""

from __future__ import annotations

import contextlib

from mcs.errors import NotFound
from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.kinds import SERVICE_ACCOUNTS, Namespace
from mcs.kubernetes.pods.allocated_ids import ADMITTED_IDS, remove_admitted_ids
from mcs.kubernetes.pods.identity import get_account_name
from mcs.kubernetes.pods.implied_tolerations import decode_user_pod_sent_to_target
from mcs.ports import Cluster
from mcs.projections.placement import Placement


def prefer_ids_of_target(spec: Json, user_pod: str, namespace: Namespace | None) -> None:
    """Let an OpenShift target assign the user and group IDs of a delegate.

    If `namespace` has an OpenShift ID range, this removes from `spec` the IDs that admission in the
    source added. `user_pod` is the encoded pod from the source, which lists those IDs.
    """
    # A substring search is cheaper than decoding every pod.
    if ADMITTED_IDS in user_pod:
        remove_admitted_ids(spec, decode_user_pod_sent_to_target(user_pod).admitted_ids, namespace)


async def add_pull_secrets_of_target(
    cluster: Cluster, placement: Placement, spec: Json, user_pod: str
) -> None:
    """Add the image pull secrets of the target's ServiceAccount to a delegate's spec, if needed.

    Kubernetes adds the secrets of a ServiceAccount only to a pod that has no pull secrets. If a
    webhook in the source injected a pull secret, the delegate would therefore lack the target's
    secrets.

    Raises:
        ClusterError: The ServiceAccount cannot be read. A later attempt may succeed.
    """
    secrets = get_list(spec, "imagePullSecrets")
    if not secrets or placement.uses_source_identity:
        return
    if decode_user_pod_sent_to_target(user_pod).admitted_identity.pull_secrets:
        with contextlib.suppress(NotFound):
            name = get_account_name(spec)
            account = await cluster.read(SERVICE_ACCOUNTS, name, namespace=placement.namespace)
            spec["imagePullSecrets"] = [*secrets, *get_list(account, "imagePullSecrets")]
