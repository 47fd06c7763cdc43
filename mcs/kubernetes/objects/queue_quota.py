"""Quotas of Kueue ClusterQueues that track the capacity of the federation.

The `quota` annotation on a ClusterQueue sets its share, such as `50%`, of all nodes that accept
this cluster's pods. Only queues with a single flavor are updated, because mcs does not know how
another cluster's capacity divides among flavors.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Mapping
from typing import Final, cast

from mcs.errors import BadSettings
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Kind, MetadataOnlyObject
from mcs.names import Keys
from mcs.quantities import parse, render

KUEUE_GROUP: Final = "kueue.x-k8s.io"
CLUSTER_QUEUES: Final = Kind(
    MetadataOnlyObject,
    "ClusterQueue",
    "clusterqueues",
    api=f"{KUEUE_GROUP}/v1beta2",
    namespaced=False,
)
_SHARE: Final = re.compile(r"(100|[1-9]?[0-9])%\Z")


def build_quota_patch(queue: Json, capacity: Mapping[str, int], keys: Keys) -> Json | None:
    """Return the object to apply to give a ClusterQueue its share of `capacity`.

    Return None if the quotas are up to date. A resource that is missing from `capacity` keeps its
    quota, because Kueue also counts resources under names that no node has (`deviceClassMappings`
    and `transformations`).

    Raises:
        BadSettings: The `quota` annotation is not a percentage from 0% to 100%, or the queue has
            several flavors.
    """
    metadata = get_dict(queue, "metadata")
    share = str(get_dict(metadata, "annotations").get(keys.queue_quota_annotation, ""))
    if not _SHARE.match(share):
        raise BadSettings(
            f"annotation {keys.queue_quota_annotation} is {share!r}: use a percentage from 0% to "
            "100%"
        )
    groups = copy.deepcopy(get_list(get_dict(queue, "spec"), "resourceGroups"))
    flavors = [flavor for group in groups for flavor in get_list(group, "flavors")]
    if len(flavors) > 1:
        raise BadSettings(
            f"the queue has {len(flavors)} ResourceFlavors, and mcs cannot divide the capacity "
            f"among them: use one flavor, or remove the annotation {keys.queue_quota_annotation}"
        )
    changed = False
    for quota in get_list(flavors[0], "resources") if flavors else ():
        name = cast(str, quota["name"])
        if name not in capacity:
            continue
        amount = capacity[name] * int(share[:-1]) // 100
        if parse(name, str(quota["nominalQuota"])) != amount:
            quota["nominalQuota"], changed = render(name, amount), True
    if not changed:
        return None
    return {
        "apiVersion": CLUSTER_QUEUES.api,
        "kind": CLUSTER_QUEUES.name,
        "metadata": {"name": metadata["name"]},
        "spec": {"resourceGroups": groups},
    }
