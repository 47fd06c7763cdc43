"""Reads what a cluster says of itself in ClusterProperty objects (sigs.k8s.io/about-api)."""

from __future__ import annotations

import logging
from functools import partial

from mcs.errors import ClusterError, Forbidden, NotFound, Unreachable
from mcs.kubernetes.pods.cluster_labels import PROPERTIES, property_labels
from mcs.ports import Clock, Cluster
from mcs.runtime.retry import retry

_logger = logging.getLogger(__name__)


async def read_properties(cluster: Cluster, clock: Clock) -> dict[str, str]:
    """The labels that these objects give to a cluster; none where there is no such kind, or where
    an administrator withheld the right. Waits for the API server.
    """
    for kind in PROPERTIES:
        try:
            listed = await retry(
                partial(cluster.list, kind),
                clock,
                on=Unreachable,
                what=f"reading {kind.plural}",
                wait_s=1.0,
                max_wait_s=10.0,
            )
            return property_labels(listed.items)
        except NotFound:
            continue
        except Forbidden:
            break
        except ClusterError as error:
            _logger.warning("the cluster has only the labels of its agent: %s", error)
            break
    return {}
