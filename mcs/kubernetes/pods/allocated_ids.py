"""The SELinux level and the user and group IDs that admission in the source gave a pod.

OpenShift allocates these values to each namespace, and refuses a pod that has other values. A
delegate never gets the source's SELinux level. The source's IDs are removed from a delegate only if
the target allocates its own, because elsewhere the image would run as its default user, which may
be root. The source therefore sends the target a list of the ID fields that admission set.

Source: pkg/securitycontextconstraints in github.com/openshift/apiserver-library-go.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Namespace
from mcs.kubernetes.platforms import OPENSHIFT_UID_RANGE
from mcs.kubernetes.pods.managed_fields import get_container_fields

ADMITTED_IDS: Final = "admittedIds"
"""The key under which the JSON of the user's pod stores the result of `find_admitted_ids`."""

_ID_FIELDS: Final[tuple[str, ...]] = ("runAsUser", "runAsGroup", "fsGroup", "supplementalGroups")
_FIRST_OPENSHIFT_ID: Final = 1_000_000_000


def remove_admitted_selinux_level(spec: Json, written: Json) -> None:
    """Remove the SELinux levels that admission added to a pod spec, in place.

    A level stays if a user or controller set it, according to the `managedFields` tree `written`.
    """
    for _, context, fields in _list_contexts(spec, written):
        options = get_dict(context, "seLinuxOptions")
        declared = get_dict(get_dict(fields, "f:securityContext"), "f:seLinuxOptions")
        if "level" in options and "f:level" not in declared:
            del options["level"]
            # OpenShift in the target sets its own level only if `seLinuxOptions` is absent.
            if not declared:
                del context["seLinuxOptions"]


def find_admitted_ids(spec: Json, written: Json) -> dict[str, list[str]]:
    """Return the user and group ID fields, such as `runAsUser`, that admission added to a pod.

    The result is keyed by container name. The key "" stands for the pod's own security context.
    """
    admitted: dict[str, list[str]] = {}
    for name, context, fields in _list_contexts(spec, written):
        user = context.get("runAsUser")
        if user == 0:
            # A pod that runs as root needs a security context constraint that allows any ID. Such a
            # constraint assigns no IDs, so keep the IDs from the source.
            return {}
        # An injected sidecar may depend on the fixed ID that its injector chose.
        if not fields and isinstance(user, int) and user < _FIRST_OPENSHIFT_ID:
            continue
        declared = get_dict(fields, "f:securityContext")
        if found := [key for key in _ID_FIELDS if key in context and f"f:{key}" not in declared]:
            admitted[name] = found
    return admitted


def remove_admitted_ids(
    spec: Json, admitted: Mapping[str, Sequence[str]], namespace: Namespace | None
) -> None:
    """Remove from a delegate's spec the user and group IDs that the source's admission added.

    `spec` is changed in place, and only if OpenShift assigns IDs in the target's `namespace`.
    """
    if namespace is None or OPENSHIFT_UID_RANGE not in (namespace.metadata.annotations or {}):
        return
    for name, context, _ in _list_contexts(spec, {}):
        for key in admitted.get(name, ()):
            if context.pop(key, None) and key == "runAsUser":
                # Keep the container from running as root. The target's security context constraint
                # may be `anyuid`, which leaves the choice of the user to the image.
                context.setdefault("runAsNonRoot", True)


def _list_contexts(spec: Json, written: Json) -> Iterator[tuple[str, Json, Json]]:
    """Yield the security contexts of a pod and of its containers.

    Each item has the container's name ("" for the pod), the security context, and the part of the
    `managedFields` tree `written` that describes the container or pod.
    """
    yield "", get_dict(spec, "securityContext"), written
    for kind in ("containers", "initContainers", "ephemeralContainers"):
        for container in get_list(spec, kind):
            if context := get_dict(container, "securityContext"):
                fields = get_container_fields(written, kind, container)
                yield str(container.get("name")), context, fields
