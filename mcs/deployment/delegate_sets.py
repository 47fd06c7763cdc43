"""The CustomResourceDefinition of DelegateSets, which every target cluster needs."""

from __future__ import annotations

from typing import Any

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Kind
from mcs.kubernetes.pods.delegate_sets import get_delegate_set_kind
from mcs.names import Keys


def build_delegate_set_crd(keys: Keys) -> Json:
    """Build the DelegateSet CRD, with a scale subresource and columns for `kubectl get`."""
    kind = get_delegate_set_kind(keys)
    text, number = {"type": "string"}, {"type": "integer", "format": "int32", "minimum": 0}
    spec = {"cluster": text, "workload": text, "replicas": number}
    columns = {
        "Cluster": ("string", ".spec.cluster", "The source cluster"),
        "Workload": ("string", ".spec.workload", "The workload in the source cluster"),
        "Replicas": ("integer", ".spec.replicas", "The desired number of pods in this cluster"),
        "Age": ("date", ".metadata.creationTimestamp", "The age of the DelegateSet"),
    }
    schema: Json = {
        "type": "object",
        "description": "The pods that run in this cluster for a workload of another cluster. "
        "mcs maintains this object so that PodDisruptionBudgets can count these pods.",
        "properties": {
            "spec": {"type": "object", "properties": spec},
            "status": {"type": "object", "properties": {"replicas": number}},
        },
    }
    scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    printer_columns = [
        {"name": name, "type": type, "jsonPath": path, "description": text}
        for name, (type, path, text) in columns.items()
    ]
    return build_crd(
        kind, schema, subresources={"scale": scale}, additionalPrinterColumns=printer_columns
    )


def build_crd(kind: Kind[Any], schema: Json, **version_fields: object) -> Json:
    """Build the CustomResourceDefinition of a kind that has a single version.

    Additional keyword arguments become fields of that version.
    """
    version = {"name": kind.version, "served": True, "storage": True}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{kind.plural}.{kind.group}"},
        "spec": {
            "group": kind.group,
            "scope": "Namespaced" if kind.namespaced else "Cluster",
            "names": {"kind": kind.name, "plural": kind.plural, "singular": kind.name.lower()},
            "versions": [{**version, "schema": {"openAPIV3Schema": schema}, **version_fields}],
        },
    }
