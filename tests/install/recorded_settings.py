"""Reads the settings of an installation from its event log, and tests where a pod runs."""

import json
from typing import NamedTuple

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.events.decisions import Policy
from mcs.install.nats import connect_as_operator

LABEL_KEYS = ("country", "price", "spot", "tier")


class RecordedSettings(NamedTuple):
    """The settings of an installation according to its event log.

    `labels` maps each cluster to its labels with a key in `LABEL_KEYS`. `pools` maps each node pool
    to its maximum number of nodes.
    """

    policy: Policy
    labels: dict
    pools: dict


async def succeed(clusters, command):
    code, output = await clusters.run(command)
    assert code == 0, f"$ {command}\n{output}"
    return output


async def read_recorded_settings(clusters):
    folder = CredentialsFolder(clusters.folder / ".config/mcs/nats")
    async with connect_as_operator(folder) as history:
        state = await history.at()
    labels = {
        cluster: {key: node.labels[key] for key in LABEL_KEYS if key in node.labels}
        for cluster, nodes in state.inventory.nodes.items()
        for node in nodes.values()
    }
    pools = {key: pool.seen.limit for key, pool in state.inventory.prospects.pools.items()}
    return RecordedSettings(state.policy, labels, pools)


async def run_pod(clusters, name, source, node_selector):
    """Run an elected pod in the namespace `ml` to completion, and return the name of its node."""
    kubectl = f"kubectl --context {source} --namespace ml"
    overrides = json.dumps({"spec": {"nodeSelector": node_selector}})
    await succeed(
        clusters,
        f"{kubectl} run {name} --image busybox:1.37 --restart Never --overrides '{overrides}' "
        "--annotations multicluster.admiralty.io/elect= -- true",
    )
    succeeded = "--for 'jsonpath={.status.phase}=Succeeded' --timeout 180s"
    await succeed(clusters, f"{kubectl} wait pod/{name} {succeeded}")
    node = await succeed(clusters, f"{kubectl} get pod/{name} -o 'jsonpath={{.spec.nodeName}}'")
    await succeed(clusters, f"{kubectl} delete pod/{name}")
    return node
