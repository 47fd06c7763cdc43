"""Stand-ins for the node controllers of cloud providers, modelled on their source code.

`monitor` and `initialize` follow controllers/nodelifecycle and controllers/node in
kubernetes/cloud-provider. Each cloud has its own check for whether a node's machine exists
(`InstanceExists` in cloud-provider-gcp, -azure, -aws and -vsphere). No node in these tests has a
machine.
"""

import re

from mcs.errors import Forbidden
from mcs.kubernetes.kinds import NODES

BETA_REGION = "failure-domain.beta.kubernetes.io/region"
REGION = "topology.kubernetes.io/region"


class UnknownId(Exception):
    """The error of a cloud that cannot parse a node's providerID."""


def gce(provider_id):
    if provider_id and not re.fullmatch(r"gce://([^/]+)/([^/]+)/([^/]+)", provider_id):
        raise UnknownId(provider_id)
    return False


def aws(provider_id):
    if provider_id and not re.match("i-|fargate-", provider_id.split("/")[-1]):
        raise UnknownId(provider_id)
    return False


def azure(provider_id):
    return bool(provider_id) and not provider_id.startswith("azure:///subscriptions/")


def vsphere(_provider_id):
    """Report that the machine does not exist, because vSphere looks up any providerID."""
    return False


async def monitor(cluster, exists):
    """Delete nodes that are not ready and have no machine. Returns the API server's refusals."""
    refused = []
    for node in (await cluster.list(NODES)).items:
        ready = {item.type: item.status for item in node.status.conditions or ()}.get("Ready")
        if ready == "True":
            continue
        try:
            if exists(node.spec.provider_id or ""):
                continue
            await cluster.delete(NODES, node.metadata.name)
        except UnknownId:
            continue
        except Forbidden as error:
            refused.append(str(error))
    return refused


async def initialize(cluster):
    """Copy each node's region from the deprecated beta label to the current one."""
    for node in (await cluster.list(NODES)).items:
        region = (node.metadata.labels or {}).get(BETA_REGION)
        if region is not None:
            patch = {"metadata": {"labels": {REGION: region}}}
            await cluster.patch(NODES, node.metadata.name, patch)
