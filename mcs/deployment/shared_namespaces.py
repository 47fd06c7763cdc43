"""The objects that open a namespace to other clusters, or share it with them completely.

An *open* namespace accepts pods from other clusters. A *shared* namespace also lets its remote pods
keep their Services and their identity, and allows `kubectl exec`. Neither consents to storage.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.rbac import build_account_subject, build_binding
from mcs.deployment.workloads import build_app_labels
from mcs.errors import BadSettings
from mcs.kubernetes.consent import OPEN_ALL
from mcs.kubernetes.json_data import Json
from mcs.names import (
    EXEC_ROLE,
    NAMESPACE_ENABLED,
    NAMESPACE_LABEL,
    SOURCE_LABELS,
    TARGET_LABELS,
    format_stand_in_namespace,
)
from mcs.settings import SOURCE, TARGET


def build_open_namespace(name: str, peers: Sequence[str]) -> Json:
    """Build a Namespace that accepts pods from the clusters in `peers`."""
    return _build_namespace(name, _build_open_labels(peers))


def build_shared_namespace_objects(
    name: str, peers: Sequence[str], roles: Sequence[str], agent_namespace: str
) -> list[Json]:
    """Build the objects that share a namespace with other clusters.

    Args:
        name: The name of the namespace.
        peers: The names of the other clusters, or only `ALL`.
        roles: The roles of this cluster: source, target or both.
        agent_namespace: The namespace in which the agent runs.

    Raises:
        BadSettings: The namespace belongs to mcs.
    """
    if name in (agent_namespace, format_stand_in_namespace(agent_namespace)):
        raise BadSettings(
            f"cannot share the namespace {name}, because mcs runs in it: choose the namespace of "
            "your workloads"
        )
    labels = _build_open_labels(peers)
    if SOURCE in roles:
        labels |= {f"{TARGET_LABELS}{peer}": OPEN_ALL for peer in peers}
    agent = build_account_subject(AGENT_APP, agent_namespace)
    exec_binding = build_binding("ClusterRole", EXEC_ROLE, agent, within=name)
    cast(Json, exec_binding["metadata"])["labels"] = build_app_labels(AGENT_APP)
    return [_build_namespace(name, labels), *([exec_binding] if TARGET in roles else [])]


def _build_open_labels(peers: Sequence[str]) -> dict[str, str]:
    sources = (f"{SOURCE_LABELS}{peer}" for peer in peers)
    return dict.fromkeys([NAMESPACE_LABEL, *sources], NAMESPACE_ENABLED)


def _build_namespace(name: str, labels: dict[str, str]) -> Json:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}
