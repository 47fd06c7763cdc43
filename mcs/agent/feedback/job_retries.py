"""Keeps a Job from using up a retry when mcs or a target stops one of its pods."""

from __future__ import annotations

from mcs.agent.observer.member_owners import OWNER_NAME
from mcs.errors import Forbidden, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.jobs import JOB_FINALIZER, JOBS, replaces_uncounted_pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.delegate_sets import find_controller
from mcs.kubernetes.status.status_patch import build_status_patch
from mcs.ports import Cluster


async def prepare_retry_exemption(cluster: Cluster, proxy: Pod) -> Json | None:
    """Return the patch that removes a Job's finalizer, so that the pod does not count as failed.

    Return None if no Job tracks the pod, or if the Job is meant to fail after a disruption.

    Raises:
        ClusterError: The Job cannot be read. A later attempt may succeed.
    """
    owner = find_controller(proxy.metadata)
    is_tracked = JOB_FINALIZER in (proxy.metadata.finalizers or ()) and not get_phase(proxy).ended
    if not is_tracked or owner is None or not OWNER_NAME.fullmatch(owner.name):
        return None
    try:
        job = await cluster.get(JOBS, owner.name, namespace=proxy.metadata.namespace)
    except (NotFound, Forbidden):
        return None
    return build_status_patch(proxy, let_go=JOB_FINALIZER) if replaces_uncounted_pod(job) else None
