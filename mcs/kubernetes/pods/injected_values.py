"""The pull secrets, requests and limits that mutating webhooks added to a pod.

The pull secrets of a ServiceAccount and the defaults of a LimitRange apply only in the source. In
contrast, the delegate needs the values from webhooks, such as the secret of a registry mirror or a
request that a vertical pod autoscaler raised. `managedFields` lists neither kind of value. The pod
webhook therefore compares the pod with the ServiceAccount and the LimitRanges, and records the
differences in an annotation.

Users can forge that annotation, but gain nothing, because they can set the same values in the pod.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

import msgspec

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import CamelCaseStruct
from mcs.kubernetes.pods.managed_fields import get_container_fields

_LIMIT_RANGE_FIELDS: Final = {"requests": "defaultRequest", "limits": "default"}


class InjectedValues(CamelCaseStruct, frozen=True, kw_only=True):
    """The values that other webhooks added to a pod, as listed in its `injected` annotation.

    Attributes:
        pull_secrets: The names of image pull secrets.
        resources: The requests and limits, such as `main.requests.memory` for the container `main`.
        gke_account: Whether the pod's ServiceAccount names an IAM service account of Google Cloud.
            GKE provides that identity without changing the pod.
    """

    pull_secrets: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    gke_account: bool = False


class _AdmittedAmount(NamedTuple):
    """A container's resource request or limit that a LimitRange or a mutating webhook added.

    Attributes:
        path: An identifier, such as `main.requests.memory` for the container `main`.
        resources: The container's `resources` object.
        field: `requests` or `limits`.
        name: The name of the resource, such as `memory`.
    """

    path: str
    resources: Json
    field: str
    name: str


def decode_injected_values(annotation: str) -> InjectedValues:
    """Decode a pod's `injected` annotation. The result is empty if the text is empty or invalid."""
    try:
        return msgspec.json.decode(annotation or "{}", type=InjectedValues)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return InjectedValues()


def find_injected_resources(
    spec: Json, written: Json, limit_ranges: Iterable[Json]
) -> tuple[str, ...]:
    """Return the requests and limits that mutating webhooks added, such as `main.requests.cpu`.

    A value counts as added by a webhook if the `managedFields` tree `written` does not list it, and
    it is not the default of a LimitRange.
    """
    defaults = {
        (field, name, amount)
        for limit_range in limit_ranges
        for item in get_list(limit_range, "limits")
        for field, key in _LIMIT_RANGE_FIELDS.items()
        for name, amount in get_dict(item, key).items()
    }
    # The API server writes each quantity in its canonical form, so the texts are comparable.
    return tuple(
        path
        for path, resources, field, name in _list_admitted_amounts(spec, written)
        if (field, name, get_dict(resources, field)[name]) not in defaults
    )


def remove_limit_range_defaults(spec: Json, written: Json, injected: InjectedValues) -> None:
    """Remove the requests and limits that a LimitRange set from a pod spec, in place."""
    kept = set(injected.resources)
    for path, resources, field, name in [*_list_admitted_amounts(spec, written)]:
        if path not in kept:
            del get_dict(resources, field)[name]
            if not resources[field]:
                del resources[field]


def _list_admitted_amounts(spec: Json, written: Json) -> Iterator[_AdmittedAmount]:
    """Yield the requests and limits that admission set, skipping injected containers."""
    for kind in ("containers", "initContainers"):
        for container in get_list(spec, kind):
            if not (fields := get_container_fields(written, kind, container)):
                continue
            resources, declared = get_dict(container, "resources"), get_dict(fields, "f:resources")
            for field in _LIMIT_RANGE_FIELDS:
                # If a client sets only a limit, Kubernetes copies it to the request. Treat that
                # request as the client's, although `managedFields` omits it after a server-side
                # apply.
                names = get_dict(declared, f"f:{field}") | get_dict(declared, "f:limits")
                for name in get_dict(resources, field):
                    if f"f:{name}" not in names:
                        path = f"{container.get('name')}.{field}.{name}"
                        yield _AdmittedAmount(path, resources, field, name)
