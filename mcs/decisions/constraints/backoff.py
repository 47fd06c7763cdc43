"""The order in which the scheduler considers clusters for a pod that has failed to start before.

The scheduler's model of a cluster can be wrong, so the cluster with the best score may fail again
and again. Clusters that were never tried therefore come first, whatever their score. The others
follow in the order of their last failure, so that every cluster gets its turn.
"""

from __future__ import annotations

from collections.abc import Iterator

from mcs.projections.equivalence import EquivalenceClass
from mcs.quantities import MAX_AMOUNT


def list_search_stages(pods: EquivalenceClass) -> Iterator[EquivalenceClass]:
    """Yield variants of an equivalence class that are allowed in more and more clusters.

    The first variant excludes every cluster that has failed. The last one is `pods` itself. Place
    the pod as the first variant that fits.
    """
    tried = pods.key.tried
    for allowed in range(len(tried)):
        # A back-off ends early if an object changes after its sequence. Use the highest possible
        # sequence to prevent that.
        later = tuple((cluster, "", MAX_AMOUNT) for cluster in tried[allowed:])
        key = pods.key._replace(blocked=(*pods.key.blocked, *later), tried=())
        yield EquivalenceClass(key, pods.requests, pods.constraints)
    yield pods
