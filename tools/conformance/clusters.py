"""The two clusters of a conformance run. Tests use the source, and their pods run in the target."""

import asyncio
import json
import os
import shutil
import subprocess
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from mcs.kubernetes.consent import OPEN_ALL
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, STORAGE_LABELS, TARGET_LABELS, Keys
from tools.cluster import kubelet, local_path
from tools.cluster.commands import Options
from tools.cluster.kubelet import NodeOptions
from tools.cluster.machine import Machine
from tools.conformance import images
from tools.federation import Federation
from tools.installation import debian_packages, parts

SOURCE, TARGET = "c1", "c2"
NAMESPACE_PREFIX = "e2e-"
_ELECT_LABEL = "conformance/elect"
NAMESPACE_LABELS = {
    NAMESPACE_LABEL: NAMESPACE_ENABLED,
    TARGET_LABELS + TARGET: OPEN_ALL,
    STORAGE_LABELS + TARGET: NAMESPACE_ENABLED,
    _ELECT_LABEL: "true",
}
"""The labels of each test namespace in the source."""

_NODE = NodeOptions(
    pod_cgroups=True,
    registry_module=images.__name__,
    # Many tests wait until a volume follows its ConfigMap, which takes up to one sync period.
    kubelet_settings={"syncFrequency": "10s", "maxPods": 120},
)
# With the default rate limit, the deletion of hundreds of namespaces delays the other controllers.
# Many tests connect to cluster IPs, which needs the same Service range in both clusters.
_OPTIONS = Options(client_qps=100, service_cidr="10.96.0.0/16", platform="bare")
# In Kubernetes 1.34 and 1.35, MutatingAdmissionPolicies are in beta and off by default.
_BETA_POLICY_FLAGS = {
    "feature-gates": "MutatingAdmissionPolicy=true",
    "runtime-config": "admissionregistration.k8s.io/v1beta1=true",
}
_SAVED_RESOURCES = (
    *("api/v1/pods", "api/v1/events", "api/v1/services", "api/v1/persistentvolumeclaims"),
    "apis/discovery.k8s.io/v1/endpointslices",
)
_ELECT_PATH, _CLUSTERNAME_PATH = (
    "/metadata/annotations/" + key.replace("/", "~1")
    for key in (Keys().elect_annotation, Keys().clustername_annotation)
)


def _format_mutating_policy(resource: str, rules: str) -> str:
    """Return a policy and its binding, which change new objects in the test namespaces."""
    return f"""
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {{name: {resource}}}
spec: {{policyName: {resource}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {{name: {resource}}}
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    namespaceSelector: {{matchLabels: {{{_ELECT_LABEL}: "true"}}}}
    resourceRules:
    - {{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [{resource}]}}
{rules}"""


_POD_RULES = f"""
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        (has(object.metadata.annotations) ? [] :
          [JSONPatch{{op: "add", path: "/metadata/annotations", value: {{}}}}]) + [
        JSONPatch{{op: "add", path: "{_ELECT_PATH}", value: ""}},
        JSONPatch{{op: "add", path: "{_CLUSTERNAME_PATH}", value: "{TARGET}"}}]
"""
# The label of a namespace does not open a Service without a selector.
_SERVICE_RULES = f"""
  matchConditions:
  - name: manual-endpoints
    expression: "!has(object.spec.selector) && object.spec.type != 'ExternalName'"
  mutations:
  - patchType: ApplyConfiguration
    applyConfiguration:
      expression: >-
        Object{{metadata: Object.metadata{{labels: {{"{TARGET_LABELS}{TARGET}": "enabled"}}}}}}
"""
# The source enforces the Pod Security level that each test sets on its namespace.
_TENANCY_POLICY = f"""
apiVersion: {Keys().domain}/v1
kind: TenancyPolicy
metadata: {{name: default}}
spec:
  sources:
    {SOURCE}:
      namespaces:
        patterns: ["{NAMESPACE_PREFIX}*"]
        maxCount: 1000
        podSecurity: privileged
        allowExec: true
      storage: {{classes: ["*"]}}
"""


def install() -> None:
    """Install the tests and everything that the clusters need.

    The clusters get the Kubernetes version of the tests, unless `MCS_KUBERNETES` is set.
    """
    os.environ.setdefault("MCS_KUBERNETES", parts.get_version("conformance"))
    kubelet.install()
    debian_packages.install(images.DEBIAN_PACKAGES)
    parts.download_source("conformance")
    for name in ("conformance", "kubernetes", "etcd", "kwok", "coredns", local_path.PROGRAM):
        parts.locate(name)


class ConformanceFederation(Federation):
    """A source and a target with relays, in which pods can reach nothing outside their cluster."""

    def __init__(self) -> None:
        options = _OPTIONS
        rules = {"pods": _POD_RULES, "services": _SERVICE_RULES}
        self._policies = "---".join(_format_mutating_policy(*each) for each in rules.items())
        if parts.get_kubernetes_minor() < (1, 36):
            options = replace(_OPTIONS, flags={"apiserver": _BETA_POLICY_FLAGS})
            self._policies = self._policies.replace("k8s.io/v1\n", "k8s.io/v1beta1\n")
        super().__init__(SOURCE, TARGET, options=options, node=_NODE, relays=True)

    async def start(self) -> None:
        """Start the clusters, and elect all pods in namespaces that have `NAMESPACE_LABELS`."""
        await super().start()
        nats_port = urlsplit(self.nats.url).port
        assert nats_port is not None
        for plane in self.planes.values():
            assert plane.machine is not None
            raise_fence(plane.machine, nats_port)
            plane.processes["kwok"].kill()
            await local_path.start_local_path_provisioner(plane)
        await self.planes[SOURCE].apply(self._policies)
        await self.planes[TARGET].apply(_TENANCY_POLICY)

    async def save_objects(self, namespaces: Iterable[str], file: Path) -> None:
        """Write the `_SAVED_RESOURCES` of these namespaces in both clusters to a JSON file."""
        saved = {}
        for namespace in namespaces:
            for cluster, plane in self.planes.items():
                for group, _, resource in (path.rpartition("/") for path in _SAVED_RESOURCES):
                    items = await plane.api.items(f"/{group}/namespaces/{namespace}/{resource}")
                    for item in items:
                        item["metadata"].pop("managedFields", None)
                    saved[f"{cluster}/{namespace}/{resource}"] = items
        await asyncio.to_thread(file.write_text, json.dumps(saved, indent=1))

    def save_logs(self, folder: Path) -> None:
        """Copy the logs of mcs and of the Kubernetes components to a folder."""
        sources = {"mcs": self.folder, **{name: p.folder for name, p in self.planes.items()}}
        for name, source in sources.items():
            (folder / name).mkdir(parents=True, exist_ok=True)
            for log in source.glob("*.log"):
                shutil.copy(log, folder / name)


def raise_fence(machine: Machine, nats_port: int) -> None:
    """Let a machine and its pods connect to nothing on the outside except NATS and cluster DNS.

    Connections from the host to the machine keep working.
    """
    host = ("-d", machine.host)
    allowed = (
        ("-d", f"{machine.host}/29", "-p", "tcp", "!", "--syn"),
        (*host, "-p", "udp", "--dport", "53"),
        (*host, "-p", "tcp", "--dport", "53"),
        (*host, "-p", "tcp", "--dport", str(nats_port)),
    )
    # REJECT makes a connection fail at once. kube-proxy can accept packets before they reach that
    # rule, so the table `mangle` drops whatever is left.
    for table, chains, verdict in (
        ("filter", ("OUTPUT", "FORWARD"), "REJECT"),
        ("mangle", ("POSTROUTING",), "DROP"),
    ):
        commands = [
            ("-N", "FENCE"),
            *(("-A", "FENCE", *match, "-j", "RETURN") for match in allowed),
            ("-A", "FENCE", "-j", verdict),
            *(("-A", chain, "-o", "eth+", "-j", "FENCE") for chain in chains),
        ]
        for command in commands:
            subprocess.run(
                [*machine.enter_network, "iptables", "--wait", "-t", table, *command], check=True
            )
