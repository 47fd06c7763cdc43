"""Two clusters with real kubelets, in which mcs is installed with the README's command."""

import asyncio
from contextlib import contextmanager
from pathlib import Path

import yaml

from tools.cluster.fresh_clusters import FreshClusters
from tools.cluster.kubelet import NodeOptions
from tools.cluster.metrics_server import start_metrics_server
from tools.polling import eventually

README = (Path(__file__).parents[2] / "README.md").read_text()
[INSTALL] = [line[2:] for line in README.splitlines() if line.startswith("$ mcs install ")]
JOB = README.partition("```yaml\n")[2].partition("```")[0]
OTHER = {"c1": "c2", "c2": "c1"}
LIMIT_S = 180
# An unprivileged user can run this server.
_SERVER = "echo started; echo $0 > /tmp/index.html; exec httpd -f -p 8080 -h /tmp"
_DEFAULT_DENY = """
apiVersion: v1
kind: Namespace
metadata: {name: NAMESPACE}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny, namespace: NAMESPACE}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
"""


class Installation(FreshClusters):
    """The clusters `c1` and `c2`, each of which is a source and a target."""

    def __init__(self, c1, c2):
        node = NodeOptions(pod_cgroups=True)
        super().__init__("c1", "c2", services=True, options={"c1": c1, "c2": c2}, node=node)

    async def install(self, *options):
        """Install mcs, and start a local and a remote server from each cluster."""
        for plane in self.planes.values():
            if plane.options.network_policies:
                for namespace in "mcs-system", "mcs-system-stand-ins", "mcs-nats":
                    await deny_all_traffic(plane, namespace)
        await self.succeed(" ".join([INSTALL, *options]))
        for name, plane in self.planes.items():
            await plane.apply(build_server(f"local-{name}", {}))
            await plane.apply(build_server(f"remote-{name}", build_remote_annotations(name)))
        # Platforms differ in this setting of metrics-server, so each pair tests both values.
        await asyncio.gather(
            start_metrics_server(self.planes["c1"], use_node_port=False),
            start_metrics_server(self.planes["c2"]),
        )

    async def succeed(self, command):
        code, output = await self.run(command)
        assert code == 0, output
        return output

    async def expect(self, cluster, arguments, text):
        """Repeat a kubectl command until it succeeds and prints a text."""
        results = []

        async def prints_text():
            code, output = await self.run(f"kubectl --context kind-{cluster} {arguments}")
            results.append(output)
            return code == 0 and text in output

        await eventually(
            prints_text,
            what=f"{text!r} from `kubectl {arguments}`",
            timeout_s=LIMIT_S,
            interval_s=2,
            details=lambda: results[-1],
        )

    def format_log_tails(self):
        """Return the last log lines of the platforms and of the pods of mcs."""
        return "\n".join(
            f"--- {name} {log.relative_to(plane.folder)}\n{log.read_text()[-1500:]}"
            for name, plane in self.planes.items()
            for pattern in ("platform.log", "log/pods/mcs-*/*/*.log")
            for log in plane.folder.glob(pattern)
        )


@contextmanager
def run_installation(c1, c2, kind=Installation):
    """Start two clusters with these options, and install mcs."""
    clusters = kind(c1, c2)
    asyncio.run(clusters.__aenter__())
    try:
        asyncio.run(clusters.install())
        yield clusters
    except Exception as error:
        error.add_note(clusters.format_log_tails())
        raise
    finally:
        asyncio.run(clusters.__aexit__(None, None, None))


async def deny_all_traffic(plane, namespace):
    await plane.apply(_DEFAULT_DENY.replace("NAMESPACE", namespace))


def build_remote_annotations(source):
    return {
        "multicluster.admiralty.io/elect": "",
        "multicluster.admiralty.io/clustername": f"kind-{OTHER[source]}",
    }


def build_job(name, annotations):
    """Return the README's Job with another name and additional annotations."""
    job = yaml.safe_load(JOB)
    job["metadata"]["name"] = name
    job["spec"]["template"]["metadata"]["annotations"] |= annotations
    return job


def build_server(name, annotations, namespace="default"):
    """Return the Service and the Deployment of a web server that responds with its name."""
    metadata, labels = {"name": name, "namespace": namespace}, {"app": name}
    container = {"name": "main", "image": "shell", "command": ["sh", "-c", _SERVER, name]}
    template = {
        "metadata": {"labels": labels, "annotations": annotations},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
    }
    service = {"selector": labels, "ports": [{"port": 80, "targetPort": 8080}]}
    deployment = {"selector": {"matchLabels": labels}, "template": template}
    return [
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service},
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": deployment},
    ]
