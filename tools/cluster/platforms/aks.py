"""The admissions enforcer of AKS, which keeps all webhooks away from the namespaces of AKS.

Sources:
    https://github.com/Azure/AKS/issues/4002 (the expressions and the opt-out)
    https://github.com/aws-observability/helm-charts/pull/350 (the field manager)
"""

import copy

from tools.cluster.api import Object
from tools.cluster.platforms.rules import ControllerRule, ImitatedCluster

OPT_OUT = {"admissions.enforcer/disabled": "true"}
_MANAGED_BY = "kubernetes.azure.com/managedby"
_API = "/apis/admissionregistration.k8s.io/v1"
_EXCLUSIONS = (
    {"key": "control-plane", "operator": "NotIn", "values": ["true"]},
    {"key": _MANAGED_BY, "operator": "NotIn", "values": ["aks"]},
)

SYSTEM_NAMESPACE = {
    "apiVersion": "v1",
    "kind": "Namespace",
    "metadata": {"name": "kube-system", "labels": {"control-plane": "true", _MANAGED_BY: "aks"}},
}


async def _add_exclusions(cluster: ImitatedCluster, configuration: Object) -> None:
    metadata, stored = configuration["metadata"], configuration.get("webhooks", [])
    if any(OPT_OUT.items() <= metadata.get(key, {}).items() for key in ("labels", "annotations")):
        return
    webhooks = copy.deepcopy(stored)
    for webhook in webhooks:
        expressions = webhook["namespaceSelector"].setdefault("matchExpressions", [])
        expressions += [each for each in _EXCLUSIONS if each not in expressions]
    if webhooks != stored:
        path = f"{_API}/{configuration['kind'].lower()}s/{metadata['name']}"
        patch = {"metadata": {"resourceVersion": metadata["resourceVersion"]}, "webhooks": webhooks}
        await cluster.api.merge(f"{path}?fieldManager=admissionsenforcer", patch)


ADMISSIONS_ENFORCER = tuple(
    ControllerRule(f"{_API}/{kind}webhookconfigurations", _add_exclusions)
    for kind in ("mutating", "validating")
)
