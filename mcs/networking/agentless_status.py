"""The status that the source's relay gives a proxy while no agent runs.

The proxy follows its stand-in. It is not ready while its stand-in is not ready, and it loses its
address before Kubernetes can give that address to another pod.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition
from mcs.kubernetes.status.reachability import READY
from mcs.names import is_virtual_node_name
from mcs.networking.network_view import NetworkPod
from mcs.networking.stand_ins import StandIn, build_pod_ip_changes

STAND_IN_NOT_READY_REASON: Final = "StandInNotReady"
_NOT_READY_MESSAGE: Final = (
    "no agent of mcs runs in this cluster, and the stand-in of this pod is gone or not ready. "
    "Check the Deployment mcs-agent"
)


class AddressedProxy(NamedTuple):
    """A running proxy that shows an IP address.

    Attributes:
        version: The resourceVersion of the proxy.
        ready: The `Ready` condition of the proxy.
    """

    namespace: str
    name: str
    uid: str
    version: str
    node: str
    address: str
    ready: Condition


def parse_addressed_proxy(pod: NetworkPod) -> AddressedProxy | None:
    """Return the state of a bound proxy that has an address and has not ended, or else None."""
    meta, node, address = pod.metadata, pod.spec.node_name, pod.status.pod_ip
    # Other pods on a virtual node, such as the pods of DaemonSets, have no address.
    if not is_virtual_node_name(node) or not address or pod.status.phase in ("Succeeded", "Failed"):
        return None
    ready = pod.get_ready_condition()
    return AddressedProxy(
        meta.namespace, meta.name, meta.uid, meta.resource_version, node, address, ready
    )


def build_agentless_patch(
    proxy: AddressedProxy, stand_in: StandIn | None, *, at: str
) -> Json | None:
    """Build the `pods/status` patch that makes a proxy follow its stand-in, or return None.

    Args:
        proxy: The proxy.
        stand_in: The stand-in whose address the proxy shows, or None if it has ended or will soon.
        at: The current time in RFC 3339 format.
    """
    changes = {} if stand_in else build_pod_ip_changes(())
    is_serving = stand_in is not None and stand_in.is_ready
    condition = {"type": READY, "lastTransitionTime": at}
    if proxy.ready.status == "True" and not is_serving:
        cause = {"reason": STAND_IN_NOT_READY_REASON, "message": _NOT_READY_MESSAGE}
        changes["conditions"] = [{**condition, "status": "False", **cause}]
    elif proxy.ready.reason == STAND_IN_NOT_READY_REASON and is_serving:
        # The relay reverts only its own change, because it does not evaluate the other causes of
        # an unready proxy, such as readiness gates.
        changes["conditions"] = [{**condition, "status": "True", "reason": None, "message": None}]
    if not changes:
        return None
    return {"metadata": {"uid": proxy.uid, "resourceVersion": proxy.version}, "status": changes}
