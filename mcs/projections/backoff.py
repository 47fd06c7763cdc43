"""Back-off for targets and node pools that failed to start a pod.

A target backs off for one source and namespace after it failed to create a delegate for them. A
node pool backs off after its cluster added no node for a pod. In the meantime, new pods go to other
clusters.

The back-off ends when a delegate is created in that target or bound to a new node of that pool.
Otherwise it expires after a time that doubles with each failure. The rejection of a single pod is
recorded separately, in `Proxy.backoff`.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

from mcs.names import PROSPECTIVE_NODE_PREFIX
from mcs.projections.proxy import Backoff

_MAX_REASON: Final = 200
"""The length limit of a reason, which is repeated in the decision about every waiting pod."""


class TargetBackoffKey(NamedTuple):
    """The key of a back-off that keeps the pods of one source and namespace off a target."""

    target: str
    source: str
    namespace: str


class NodePoolBackoffKey(NamedTuple):
    """The key of a node pool's back-off, made of the cluster name and the pool name."""

    cluster: str
    pool: str


class BackoffTable(msgspec.Struct):
    """The latest back-off of each target and node pool.

    Attributes:
        known: The back-offs, including expired ones. The keys are stored in snapshots and hashed,
            as `<target>/<source>/<namespace>` or `<cluster>/+<pool>/`.
    """

    known: dict[str, Backoff] = {}

    def begin(
        self,
        key: TargetBackoffKey | NodePoolBackoffKey,
        reason: str,
        now_ms: int,
        duration_range_ms: tuple[int, int],
    ) -> None:
        """Start a back-off for a target or node pool, unless it is already backing off.

        Args:
            key: The target or node pool that failed.
            reason: The failure, as shown to the owners of waiting pods.
            now_ms: The current log time.
            duration_range_ms: The first and the longest duration of a back-off.
        """
        stored_key = _encode_key(key)
        previous = self.known.get(stored_key)
        if previous is None or previous.until_ms <= now_ms:
            self.known[stored_key] = Backoff.create_next(
                previous, now_ms, reason[:_MAX_REASON], duration_range_ms
            )

    def end(self, key: TargetBackoffKey | NodePoolBackoffKey) -> None:
        """End the back-off of a target or node pool, and reset its duration."""
        self.known.pop(_encode_key(key), None)

    def remove_cluster(self, cluster: str) -> None:
        """Drop all back-offs that name a removed cluster as their target or source."""
        for stored_key in list(self.known):
            key = _decode_key(stored_key)
            names = (
                (key.cluster,) if isinstance(key, NodePoolBackoffKey) else (key.target, key.source)
            )
            if cluster in names:
                del self.known[stored_key]

    def get_node_pool_backoffs(self, now_ms: int) -> dict[tuple[str, str], Backoff]:
        """Return the unexpired back-offs of node pools, by `NodePoolBackoffKey`."""
        active = self.get_active(now_ms).items() if self.known else ()
        return {key: backoff for key, backoff in active if isinstance(key, NodePoolBackoffKey)}

    def get_active(self, now_ms: int) -> dict[tuple[str, ...], Backoff]:
        """Return all back-offs that are in effect, by target or by node pool."""
        return {
            _decode_key(stored_key): backoff
            for stored_key, backoff in self.known.items()
            if backoff.until_ms > now_ms
        }


def _encode_key(key: TargetBackoffKey | NodePoolBackoffKey) -> str:
    if isinstance(key, NodePoolBackoffKey):
        return f"{key.cluster}/{PROSPECTIVE_NODE_PREFIX}{key.pool}/"
    return "/".join(key)


def _decode_key(stored_key: str) -> TargetBackoffKey | NodePoolBackoffKey:
    cluster, source_or_pool, namespace = stored_key.split("/", 2)
    if source_or_pool.startswith(PROSPECTIVE_NODE_PREFIX):
        return NodePoolBackoffKey(cluster, source_or_pool.removeprefix(PROSPECTIVE_NODE_PREFIX))
    return TargetBackoffKey(cluster, source_or_pool, namespace)
