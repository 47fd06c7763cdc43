"""Back-off for labels and annotations that cannot be copied from a delegate to its proxy.

For example, an admission webhook in the source may refuse an annotation.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from mcs.agent.context import AgentContext
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.optional_metadata import MetadataKey, omit_keys

METADATA_REFUSED: Final = "MetadataRefused"
# The first delay is short, because a webhook that is briefly down also causes a refusal.
FIRST_DELAY_S: Final = 5.0
MAX_DELAY_S: Final = 1800.0
_DELAY_FACTOR: Final = 4


class _KeyBackoff(NamedTuple):
    keys: frozenset[MetadataKey]
    delay_s: float
    until_s: float


class RefusedMetadataTracker:
    """A record of the labels and annotations that the source's API server refused on each proxy.

    During a back-off, the agent does not copy these keys from the delegate to the proxy.
    """

    def __init__(self, context: AgentContext) -> None:
        self._context = context
        self._backoffs: dict[str, _KeyBackoff] = {}

    def record(self, proxy: Pod, refused: Mapping[MetadataKey, str]) -> None:
        """Start or extend the back-off for labels and annotations that the API server refused.

        `refused` has the error message for each key. New keys cause a warning Event on the proxy.
        """
        uid, now_s = proxy.metadata.uid, self._context.clock.monotonic()
        before = self._backoffs.get(uid, _KeyBackoff(frozenset(), 0.0, 0.0))
        if new := [key for key in refused if key not in before.keys]:
            names = ", ".join(key.name for key in new)
            message = f"cannot copy {names} from the delegate to this pod: {refused[new[0]]}"
            self._context.recorder.warn(proxy, METADATA_REFUSED, message)
        keys = frozenset(refused).union(before.keys if now_s < before.until_s else ())
        delay_s = min(before.delay_s * _DELAY_FACTOR or FIRST_DELAY_S, MAX_DELAY_S)
        self._backoffs[uid] = _KeyBackoff(keys, delay_s, now_s + delay_s)

    def get_remaining_s(self, uid: str) -> float | None:
        """Return the seconds left in a proxy's back-off, or None if it is not in back-off."""
        backoff = self._backoffs.get(uid)
        remaining_s = backoff.until_s - self._context.clock.monotonic() if backoff else 0.0
        # The minimum delay keeps rounding errors from causing a busy loop.
        return max(remaining_s, 0.001) if remaining_s > 0 else None

    def omit_refused_keys(self, proxy: Pod, patch: Json | None) -> Json | None:
        """Return a proxy's status patch without recently refused labels and annotations.

        The result is None if the patch changes nothing else.
        """
        uid = proxy.metadata.uid
        if patch is None or self.get_remaining_s(uid) is None:
            return patch
        rest = omit_keys(proxy, patch, self._backoffs[uid].keys, self._context.keys)
        return None if rest == {"metadata": {"uid": uid}} else rest

    def forget(self, uid: str) -> None:
        """Delete the back-off state for the proxy with this uid, after that pod was deleted."""
        self._backoffs.pop(uid, None)
