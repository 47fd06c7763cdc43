"""The Kubernetes objects that run a single nats-server, loaded from `nats.yaml`.

`mcs nats` creates the Secret that the server mounts.
"""

from __future__ import annotations

from importlib import resources
from typing import Final, cast

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.yaml_loading import load_yaml_documents

NATS_SERVICE: Final = "nats"
SERVER_POD: Final = "nats-0"
CHECKSUM_ANNOTATION: Final = "checksum/config"
"""The pod annotation that Helm charts conventionally use for a checksum of the configuration."""


def build_nats_objects(*, exposed: bool = False, checksum: str = "") -> list[Json]:
    """Build the Namespace, Service, NetworkPolicy and StatefulSet of nats-server.

    Args:
        exposed: Whether other clusters can reach the Service, through a load balancer or a node
            port.
        checksum: A checksum of the Secret `nats-server`. The server restarts when it changes.
    """
    text = resources.files("mcs.deployment").joinpath("nats.yaml").read_bytes()
    objects = cast(list[Json], load_yaml_documents(text))
    for manifest in objects:
        spec = cast(Json, manifest.get("spec", {}))
        if manifest["kind"] == "Service" and exposed:
            spec["type"] = "LoadBalancer"
        if manifest["kind"] == "StatefulSet" and checksum:
            template = cast(Json, spec["template"])
            cast(Json, template["metadata"])["annotations"] = {CHECKSUM_ANNOTATION: checksum}
    return objects
