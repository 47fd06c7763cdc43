"""Detection of pods that cannot share a node with other pods of the same kind.

The rules follow the plugins `InterPodAffinity` and `NodePorts` of kube-scheduler. Only the common
cases are detected. A gang with any other conflict is still all or nothing (see `gang_recovery`).
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Final, NamedTuple, cast

import msgspec

from mcs.events.constraints import HOSTNAME_LABEL
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.pods.topology_rules import DeclaredTerm, TopologyTermSpec

_encoder: Final = msgspec.json.Encoder(order="sorted")


class HostPort(NamedTuple):
    """A port of its node that a pod uses. An empty address stands for all addresses."""

    address: str
    number: str
    protocol: str


def list_host_ports(spec: Json) -> list[HostPort]:
    """Return the host ports of a pod spec to which the API server has applied its defaults."""
    # An ordinary init container frees its ports when it exits, so kube-scheduler ignores them.
    sidecars = (
        each for each in get_list(spec, "initContainers") if each.get("restartPolicy") == "Always"
    )
    # With `hostNetwork`, the API server sets the `hostPort` of every declared port.
    return [
        HostPort(
            str(port.get("hostIP", "")), str(port["hostPort"]), str(port.get("protocol", "TCP"))
        )
        for container in (*sidecars, *get_list(spec, "containers"))
        for port in get_list(container, "ports")
        if port.get("hostPort")
    ]


def find_node_conflict(spec: Json, namespace: str, labels: Mapping[str, str]) -> str:
    """Return a key such that two pods with the same key cannot run on one node, or "".

    Args:
        spec: The spec of the pod. If it is malformed, the result is "".
        namespace: The namespace of the pod.
        labels: The labels of the pod.
    """
    try:
        return _find_conflict(spec, namespace, labels)
    except (msgspec.ValidationError, AttributeError, TypeError):
        # The spec can come from a file or an annotation, which no API server has validated.
        return ""


def _find_conflict(spec: Json, namespace: str, labels: Mapping[str, str]) -> str:
    anti_affinity = get_dict(get_dict(spec, "affinity"), "podAntiAffinity")
    for term in get_list(anti_affinity, "requiredDuringSchedulingIgnoredDuringExecution"):
        if term.get("topologyKey") == HOSTNAME_LABEL and _selects(term, namespace, labels):
            keys = cast(list[str], term.get("matchLabelKeys") or [])
            selector = (term["labelSelector"], [labels.get(key) for key in keys])
            return hashlib.blake2b(_encoder.encode(selector), digest_size=8).hexdigest()
    return min((f"{e.address}:{e.number}/{e.protocol}" for e in list_host_ports(spec)), default="")


def _selects(term: Json, namespace: str, labels: Mapping[str, str]) -> bool:
    """Return whether a pod affinity term certainly selects pods with these labels."""
    declared = DeclaredTerm("anti-affinity", msgspec.convert(term, TopologyTermSpec))
    return not declared.spec.mismatch_label_keys and declared.selects_own_pod(namespace, labels)
