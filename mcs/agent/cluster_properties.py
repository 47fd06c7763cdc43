"""Cluster labels that come from ClusterProperty objects (sigs.k8s.io/about-api)."""

from __future__ import annotations

import logging
from functools import partial

from mcs.errors import ClusterError, Forbidden, NotFound, Unreachable
from mcs.kubernetes.cluster_labels import CLUSTER_PROPERTY_KINDS, convert_properties_to_labels
from mcs.ports import Clock, Cluster
from mcs.runtime.retry import retry

_logger = logging.getLogger(__name__)


async def read_cluster_property_labels(cluster: Cluster, clock: Clock) -> dict[str, str]:
    """Return the cluster labels that ClusterProperty objects define.

    Retries while the API server is unreachable. The result is empty if the ClusterProperty CRD is
    not installed or the agent has no permission to list the objects.
    """
    for kind in CLUSTER_PROPERTY_KINDS:
        try:
            listed = await retry(
                partial(cluster.list, kind),
                clock,
                on=Unreachable,
                what=f"reading {kind.plural}",
                wait_s=1.0,
                max_wait_s=10.0,
            )
            return convert_properties_to_labels(listed.items)
        except NotFound:
            # The cluster may serve another version of the ClusterProperty API, so try the next one.
            continue
        except Forbidden:
            break
        except ClusterError as error:
            _logger.warning(
                "cannot list ClusterProperty objects, so only the agent's own labels are used: %s",
                error,
            )
            break
    return {}
