"""Builds the manifest of a Kubernetes object of any kind."""


def made(kind, name, namespace="", api="v1", **fields):
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **fields}
