"""A pod through which Services reach a relay that runs as a process on the cluster's machine.

The pod has the labels of the relay and uses the host's network, so its endpoints point to the
machine. The pod itself only sleeps.
"""

from mcs.deployment.workloads import build_app_labels, build_service
from mcs.names import RELAY_APP, STAND_IN_PORT
from mcs.networking.alias_services import DNS_SERVER_LABELS, RELAY_SELECTOR_LABELS
from tools.cluster.controlplane import ControlPlane

NAMESPACE = "mcs-system"


async def route_services_to_machine(plane: ControlPlane) -> None:
    """Create the placeholder pod and the relay's Service, and wait until the pod is running."""
    # The Pod Security level of the namespace forbids the host's network.
    level = {"pod-security.kubernetes.io/enforce": "privileged"}
    await plane.api.merge(f"/api/v1/namespaces/{NAMESPACE}", {"metadata": {"labels": level}})
    container = {"name": "sleep", "image": "shell", "args": ["sleep", "2147483647"]}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": RELAY_APP,
            "namespace": NAMESPACE,
            "labels": build_app_labels(RELAY_APP) | RELAY_SELECTOR_LABELS | DNS_SERVER_LABELS,
        },
        "spec": {
            "serviceAccountName": RELAY_APP,
            "automountServiceAccountToken": False,
            "hostNetwork": True,
            "containers": [container],
        },
    }
    service = build_service(RELAY_APP, NAMESPACE, {"stand-ins": (STAND_IN_PORT, STAND_IN_PORT)})
    await plane.apply([pod, service])
    await plane.api.wait(
        f"/api/v1/namespaces/{NAMESPACE}/pods/{RELAY_APP}",
        lambda item: item["status"]["phase"] == "Running",
    )
