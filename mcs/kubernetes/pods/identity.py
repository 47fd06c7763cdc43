"""The identity of a remote pod: its ServiceAccount, and the tokens that prove it."""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.kinds import Pod
from mcs.names import Keys

TARGET_IDENTITY: Final = "target"
"""The value of the identity annotation with which a pod declines its source's ServiceAccount."""


def wants_target_identity(pod: Pod, keys: Keys) -> bool:
    """Return whether a pod wants the target's ServiceAccount even if the source lends its own."""
    return (pod.metadata.annotations or {}).get(keys.identity_annotation) == TARGET_IDENTITY
