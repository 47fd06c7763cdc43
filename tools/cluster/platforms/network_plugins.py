"""The annotations that network plugins write on pods.

Sources:
    https://github.com/ovn-kubernetes/ovn-kubernetes/blob/11599b241/go-controller/pkg/ovnwebhook/podadmission.go
    https://github.com/projectcalico/calico/blob/87c15906f2/libcalico-go/lib/backend/k8s/conversion/conversion.go
"""

import json

from tools.cluster.api import ApiError, Object
from tools.cluster.platforms.rules import (
    AdmissionRule,
    ControllerRule,
    ImitatedCluster,
    Refusal,
    has_kubelet,
)

OVN_ANNOTATION = "k8s.ovn.org/pod-networks"
CALICO_ANNOTATION = "cni.projectcalico.org/podIPs"


async def _runs_plugin(cluster: ImitatedCluster, node_name: str) -> bool:
    try:
        return has_kubelet(await cluster.api.get(f"/api/v1/nodes/{node_name}"))
    except ApiError as error:
        if error.status != 404:
            raise
        return False


async def _add_ovn_annotation(cluster: ImitatedCluster, request: Object) -> None:
    # The API server copies the annotations of a Binding to its pod. As with the real plugin, the
    # annotation therefore exists before the containers start. Nothing uses the address in it.
    binding = request["object"]
    if await _runs_plugin(cluster, binding["target"]["name"]):
        networks = {"default": {"ip_addresses": [f"10.128.{cluster.index}.2/24"]}}
        binding["metadata"].setdefault("annotations", {})[OVN_ANNOTATION] = json.dumps(networks)


async def _refuse_ovn_annotation(_cluster: ImitatedCluster, _request: Object) -> None:
    raise Refusal(f"only the network plugin may write the annotation {OVN_ANNOTATION}")


async def _add_calico_annotation(cluster: ImitatedCluster, pod: Object) -> None:
    metadata, addresses = pod["metadata"], [each["ip"] for each in pod["status"].get("podIPs", ())]
    if not addresses or CALICO_ANNOTATION in metadata.get("annotations", {}):
        return
    if await _runs_plugin(cluster, pod["spec"]["nodeName"]):
        cidrs = ",".join(f"{ip}/{128 if ':' in ip else 32}" for ip in addresses)
        path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}/status"
        patch = {"metadata": {"uid": metadata["uid"], "annotations": {CALICO_ANNOTATION: cidrs}}}
        await cluster.api.merge(f"{path}?fieldManager=calico", patch)


_VALUE = f"metadata.?annotations[?'{OVN_ANNOTATION}'].orValue('')"
OVN = (
    AdmissionRule(admit=_add_ovn_annotation, resources=("pods/binding",), operations=("CREATE",)),
    AdmissionRule(
        admit=_refuse_ovn_annotation,
        resources=("pods", "pods/status"),
        condition=f"object.{_VALUE} != (oldObject == null ? '' : oldObject.{_VALUE})",
    ),
)
CALICO = ControllerRule("/api/v1/pods", _add_calico_annotation)
