"""The Kubernetes objects that run a single nats-server, loaded from `nats.yaml`.

`mcs nats` creates the Secret that the server mounts.
"""

from __future__ import annotations

from importlib import resources
from typing import Final, cast

from mcs.deployment.nats_server import PORT, SERVER_NAMESPACE
from mcs.deployment.protection import build_priority_quota
from mcs.deployment.workloads import POD_PLACEMENT
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.yaml_loading import load_yaml_documents

NATS_SERVICE: Final = "nats"
SERVER_POD: Final = "nats-0"
SERVER_CLAIM: Final = f"data-{SERVER_POD}"
_USER_ID: Final = 1000
CHECKSUM_ANNOTATION: Final = "checksum/config"
"""The pod annotation that Helm charts conventionally use for a checksum of the configuration."""


def build_nats_objects(
    *, exposed: bool = False, checksum: str = "", port: int = PORT, fixed_user: bool = True
) -> list[Json]:
    """Build the Namespace, Service, NetworkPolicy, ResourceQuota and StatefulSet of nats-server.

    Args:
        exposed: Whether other clusters can reach the Service, through a load balancer or a node
            port.
        checksum: A checksum of the Secret `nats-server`. The server restarts when it changes.
        port: The port of the Service.
        fixed_user: Whether the pod sets its user and group, because the image would run as root.
            OpenShift assigns both IDs itself, and rejects other IDs.
    """
    text = resources.files("mcs.deployment").joinpath("nats.yaml").read_bytes()
    namespace, service, policy, server = cast(list[Json], load_yaml_documents(text))
    get_list(get_dict(service, "spec"), "ports")[0]["port"] = port
    if exposed:
        get_dict(service, "spec")["type"] = "LoadBalancer"
    template = get_dict(get_dict(server, "spec"), "template")
    pod = get_dict(template, "spec")
    pod |= POD_PLACEMENT
    if fixed_user:
        get_dict(pod, "securityContext").update(runAsUser=_USER_ID, fsGroup=_USER_ID)
    if checksum:
        get_dict(template, "metadata")["annotations"] = {CHECKSUM_ANNOTATION: checksum}
    quota = build_priority_quota(NATS_SERVICE, SERVER_NAMESPACE)
    return [namespace, service, policy, quota, server]
