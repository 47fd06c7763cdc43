"""One nats-server in Kubernetes: the objects in ``nats.yaml``, beside the Secret of `mcs nats`."""

from __future__ import annotations

from importlib import resources
from typing import Final, cast

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.yaml_loading import load_documents

SERVICE: Final = "nats"
SERVER_POD: Final = "nats-0"
CHECKSUM: Final = "checksum/config"  # as Helm's charts name it


def nats_objects(*, exposed: bool = False, checksum: str = "") -> list[Json]:
    """Namespace, Service, NetworkPolicy and StatefulSet.

    ``exposed``: other clusters reach the Service, by a load balancer or a port of each node.
    ``checksum``: of the Secret ``nats-server``; when it changes, the server restarts.
    """
    text = resources.files("mcs.deployment").joinpath("nats.yaml").read_bytes()
    objects = cast(list[Json], load_documents(text))
    for each in objects:
        spec = cast(Json, each.get("spec", {}))
        if each["kind"] == "Service" and exposed:
            spec["type"] = "LoadBalancer"
        if each["kind"] == "StatefulSet" and checksum:
            template = cast(Json, spec["template"])
            cast(Json, template["metadata"])["annotations"] = {CHECKSUM: checksum}
    return objects
