"""Rewriting of downward API references, so that a delegate reads the metadata of its proxy.

A delegate has its own name and UID. The proxy's name is in an annotation of the delegate, and the
proxy's UID is in a label. A `fieldRef` can read both, in environment variables and in downward API
volumes. Labels are read from the delegate itself, because Kubernetes adds the zone and the region
only when it binds the delegate to a node.

A program that looks up its own pod needs the delegate's name instead. Known programs get that name
automatically. Other programs can request it with a `fieldRef` to the annotation
`Keys.delegate_name_annotation`, which is rewritten to `metadata.name`.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Final, cast

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.names import Keys

SELF_LOOKUP_VARIABLES: Final = frozenset({"ACTIONS_RUNNER_POD_NAME"})
"""Environment variables with which known programs (GitHub runners) look up their own pod."""

SPARK_PROPERTIES_FILE: Final = "/opt/spark/conf/spark.properties"
"""The properties file that `spark-submit` passes to every driver."""

_PROPERTIES: Final = ("--properties-file", SPARK_PROPERTIES_FILE)
_MESH_SIDECARS: Final = ("istio-proxy", "linkerd-proxy", "kuma-sidecar")
"""The sidecars that report their pod's name to a mesh control plane in the target.

They need the delegate's name even if the pod uses the identity of its source.
"""
_CONTAINERS: Final = ("containers", "initContainers")


def rewrite_field_refs(spec: Json, keys: Keys, *, finds_proxy: bool = False) -> None:
    """Rewrite the `fieldRef` paths of a delegate's spec in place to read the proxy's values.

    Args:
        spec: The spec of the delegate.
        keys: The annotation and label keys of mcs.
        finds_proxy: Whether the pod uses its source's API server, where its name is the proxy's.
    """
    paths = {
        "metadata.name": f"metadata.annotations['{keys.proxy_name_annotation}']",
        f"metadata.annotations['{keys.delegate_name_annotation}']": "metadata.name",
        "metadata.uid": f"metadata.labels['{keys.proxy_uid_label}']",
    }
    for reference in _find_field_refs(spec, finds_proxy=finds_proxy):
        path = reference.get("fieldPath")
        if isinstance(path, str) and path in paths:
            reference["fieldPath"] = paths[path]


def set_spark_driver_pod_name(spec: Json, name: str) -> None:
    """Pass the delegate's name to a Spark driver, which uses it to look up its own pod.

    `spark-submit` writes the proxy's name into the driver's properties file. A command-line
    argument overrides that file.
    """
    for container in get_list(spec, "containers"):
        arguments = cast(list[str], container.get("args") or [])
        pairs = list(pairwise(arguments))
        if _PROPERTIES in pairs:
            index = pairs.index(_PROPERTIES)
            arguments[index:index] = ["--conf", f"spark.kubernetes.driver.pod.name={name}"]


def _find_field_refs(spec: Json, *, finds_proxy: bool) -> Iterator[Json]:
    """Return the `fieldRef` objects to rewrite in environment variables and volumes."""
    parents = [
        get_dict(variable, "valueFrom")
        for kind in _CONTAINERS
        for container in get_list(spec, kind)
        for variable in get_list(container, "env")
        if (finds_proxy or not _needs_delegate_name(variable))
        and container.get("name") not in _MESH_SIDECARS
    ]
    for volume in get_list(spec, "volumes"):
        sources = [volume, *get_list(get_dict(volume, "projected"), "sources")]
        for source in sources:
            parents += get_list(get_dict(source, "downwardAPI"), "items")
    return (get_dict(parent, "fieldRef") for parent in parents if "fieldRef" in parent)


def _needs_delegate_name(variable: Json) -> bool:
    """Return whether a program uses this environment variable to look up its own pod."""
    reference = get_dict(get_dict(variable, "valueFrom"), "fieldRef")
    return (
        variable.get("name") in SELF_LOOKUP_VARIABLES
        and reference.get("fieldPath") == "metadata.name"
    )
