"""The annotation on a delegate that records which resize or debug containers the target refused.

The source's API server has already accepted such a change, so its user waits for the pod's status.
The target therefore reports each refusal in the status, as a kubelet would.
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

from mcs.kubernetes.kinds import Pod
from mcs.names import EXEC_ROLE, Keys

CHANGE_REFUSED: Final = "ChangeRefused"
"""The reason of the Event, and of a debug container's waiting state, after a refusal."""
MAX_REFUSAL_LENGTH: Final = 400
"""The maximum length of a refusal, which the log repeats with each later status of the pod."""
_RBAC_DENIAL: Final = re.compile(
    r'User "(?:system:serviceaccount:([-.\w]+:[-.\w]+)|[^"]*)" cannot patch resource "pods/(\w+)"'
)


class RefusedChanges(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The messages with which a target refused changes to a delegate.

    Attributes:
        resize: The message for the latest resize, or "" if the target has accepted that resize.
        containers: The message for each refused debug container, by container name.
    """

    resize: str = ""
    containers: dict[str, str] = {}


def describe_refusal(cluster: str, namespace: str, error: str) -> str:
    """Return the message for a change that the API server of `cluster` refused with `error`."""
    denial = _RBAC_DENIAL.search(error)
    if denial is None:
        return f"cluster {cluster} refused this change: {error}"[:MAX_REFUSAL_LENGTH]
    outdated = "apply the manifests of the current mcs version"
    if denial[2] != "ephemeralcontainers":
        return (
            f"the mcs agent of cluster {cluster} may not patch pods/{denial[2]}: {outdated} there"
        )
    return (
        f"cluster {cluster} does not allow debug containers in namespace {namespace}. Its "
        f"administrator can allow them with: kubectl create rolebinding {EXEC_ROLE} --namespace "
        f"{namespace} --clusterrole {EXEC_ROLE} --serviceaccount "
        f"{denial[1] or 'mcs-system:mcs-agent'}. If that RoleBinding exists, {outdated}. Then run "
        "kubectl debug again"
    )


def encode_refused_changes(refused: RefusedChanges) -> str:
    """Return the value of the annotation, or "" if the target has refused nothing."""
    return msgspec.json.encode(refused).decode() if refused != RefusedChanges() else ""


def read_refused_changes(delegate: Pod, keys: Keys) -> RefusedChanges:
    """Return the refusals in a delegate's annotation. An invalid annotation counts as missing."""
    text = (delegate.metadata.annotations or {}).get(keys.refused_changes_annotation)
    try:
        return msgspec.json.decode(text, type=RefusedChanges) if text else RefusedChanges()
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return RefusedChanges()
