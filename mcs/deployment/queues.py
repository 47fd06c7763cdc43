"""Kueue objects for a queue that spans all clusters, and the RBAC to update its quota."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.rbac import build_role_with_binding
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.objects.queue_quota import CLUSTER_QUEUES, KUEUE_GROUP
from mcs.names import Keys
from mcs.quantities import PODS, render

FLAVOR_NAME: Final = "any-cluster"
_ROLE: Final = "mcs-agent-queues"


class KueueQueueSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The options of `mcs manifests kueue`.

    Attributes:
        name: The name of both the ClusterQueue and its LocalQueue.
        namespace: The namespace of the LocalQueue.
        share: The queue's share of the federation's capacity, in percent.
        agent: The namespace in which the agent runs.
        domain: The domain of the mcs annotations.
    """

    name: str
    namespace: str
    share: int = 100
    agent: str = "mcs-system"
    domain: str = Keys().domain


def build_kueue_objects(settings: KueueQueueSettings, capacity: Mapping[str, int]) -> list[Json]:
    """Build the Kueue and RBAC objects of a queue whose quota is a percentage of `capacity`.

    The quota lists all resources, because Kueue does not admit a pod that requests a resource that
    is missing from its queue.
    """
    quotas = [
        {"name": name, "nominalQuota": render(name, capacity[name] * settings.share // 100)}
        for name in sorted(capacity)
        if capacity[name] and name != PODS
    ]
    flavor: Json = {"name": FLAVOR_NAME, "resources": quotas}
    names = [quota["name"] for quota in quotas]
    rules: list[Json] = [
        {
            "apiGroups": [KUEUE_GROUP],
            "resources": [CLUSTER_QUEUES.plural],
            "verbs": ["get", "list", "patch"],
        }
    ]
    account: Json = {"kind": "ServiceAccount", "name": AGENT_APP, "namespace": settings.agent}
    api = CLUSTER_QUEUES.api
    return [
        *build_role_with_binding(_ROLE, rules, account),
        {"apiVersion": api, "kind": "ResourceFlavor", "metadata": {"name": FLAVOR_NAME}},
        {
            "apiVersion": api,
            "kind": CLUSTER_QUEUES.name,
            "metadata": {
                "name": settings.name,
                "annotations": {Keys(settings.domain).queue_quota_annotation: f"{settings.share}%"},
            },
            "spec": {
                "namespaceSelector": {},
                "resourceGroups": [{"coveredResources": names, "flavors": [flavor]}],
            },
        },
        {
            "apiVersion": api,
            "kind": "LocalQueue",
            "metadata": {"name": settings.name, "namespace": settings.namespace},
            "spec": {"clusterQueue": settings.name},
        },
    ]
