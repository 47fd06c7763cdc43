"""The federation that all cases share, with the cluster-wide objects that they refer to."""

import itertools
import json

from tests.differential.admission import build_policies
from tests.differential.cases import CLUSTERS
from tests.differential.nodes import SANDBOX_KEY, format_pool_option
from tests.differential.workloads import format_class_name
from tools.cluster.controlplane import Options
from tools.federation import Federation

POLICY = {"stuck-after": 5, "grow-within": 20, "backoff": 2, "backoff-max": 10, "restart-after": 10}
_CLIENT_QPS = 200
# Setting up the cases takes most of the CPU time. With these flags, a node is usable as soon as it
# is created, and a new namespace gets no ConfigMap with the CA certificate.
_CPU_SAVING_FLAGS = {
    "apiserver": {"disable-admission-plugins": "TaintNodesByCondition"},
    "controller-manager": {"controllers": "*,-root-ca-certificate-publisher-controller"},
}
_NODE_POOL_CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: nodepools.karpenter.sh}
spec:
  group: karpenter.sh
  scope: Cluster
  names: {kind: NodePool, plural: nodepools}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}
"""


class DifferentialFederation(Federation):
    """Three clusters that differ in their scheduler profiles, RuntimeClasses and PriorityClasses.

    Each combination of clusters has one object of each kind that the other clusters lack.
    """

    def __init__(self, variants):
        super().__init__(*CLUSTERS, policy=POLICY)
        self._variants = variants
        for name, plane in self.planes.items():
            file = plane.folder / "scheduler.json"
            file.write_text(json.dumps(_build_scheduler_configuration(name, plane.folder)))
            plane.options = Options(
                # Hundreds of nodes would spend much CPU time on renewing their Leases.
                node_monitor_grace_period_s=7200,
                node_lease_s=3600,
                client_qps=_CLIENT_QPS,
                flags={**_CPU_SAVING_FLAGS, "scheduler": {"config": str(file)}},
            )

    async def _add_agent(self, name):
        await self.planes[name].apply(_NODE_POOL_CRD)
        await self.planes[name].apply([*_build_classes(name), *build_policies()])
        await super()._add_agent(name)

    def _process(self, name, command, flags, machine=None):
        cluster = name.removeprefix("agent-")
        pools = [
            f"--pool={format_pool_option(variant, cluster)}"
            for variant in self._variants
            if cluster in variant.clusters
            and variant.clusters[cluster].autoscaler in {"declared", "broken"}
        ]
        return super()._process(name, command, [*flags, *pools], machine)


def _list_class_names(cluster):
    return [
        format_class_name(clusters)
        for size in range(len(CLUSTERS))
        for clusters in itertools.combinations(CLUSTERS, size + 1)
        if cluster in clusters
    ]


def _build_scheduler_configuration(cluster, folder):
    fit = {"name": "NodeResourcesFit", "args": {"ignoredResources": ["example.com/gpumem"]}}
    profiles = [{"schedulerName": n, "pluginConfig": [fit]} for n in _list_class_names(cluster)]
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "leaderElection": {"leaderElect": False},
        "clientConnection": {
            "kubeconfig": str(folder / "scheduler.kubeconfig"),
            "qps": _CLIENT_QPS,
            "burst": _CLIENT_QPS,
        },
        "profiles": [{"schedulerName": "default-scheduler"}, *profiles],
    }


def _build_classes(cluster):
    for name in _list_class_names(cluster):
        yield {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": name},
            "value": 1000 * (1 + CLUSTERS.index(cluster)),
        }
        yield {
            "apiVersion": "node.k8s.io/v1",
            "kind": "RuntimeClass",
            "metadata": {"name": name},
            "handler": "sandbox",
            "overhead": {"podFixed": {"cpu": f"{100 * (1 + CLUSTERS.index(cluster))}m"}},
            "scheduling": {
                "nodeSelector": {SANDBOX_KEY: "true"},
                "tolerations": [{"key": SANDBOX_KEY, "operator": "Exists"}],
            },
        }
