"""metrics-server for a cluster with real containers, for `kubectl top` and autoscalers.

The cluster needs `NodeOptions(pod_cgroups=True)`, or its kubelet reports no usage for pods:

    await start_metrics_server(plane)
"""

from tools.cluster.api import Api, Object
from tools.cluster.controlplane import ControlPlane
from tools.installation import parts
from tools.process.processes import Process

# A fixed port is safe, because each machine has its own network namespace.
_PORT = 4443
_API = "v1beta1.metrics.k8s.io"
_NAME = {"name": "metrics-server", "namespace": "kube-system"}


async def start_metrics_server(plane: ControlPlane, *, use_node_port: bool = True) -> None:
    """Start metrics-server, and wait until its API is available. It stops with the cluster.

    Without `use_node_port`, metrics-server connects to port 10250 of every node.
    """
    assert plane.machine is not None, "metrics-server needs a real kubelet (`node=…`)"
    health = Api(f"https://{plane.address}:{_PORT}", plane.folder / "ca.crt")
    process = plane.processes["metrics-server"] = Process(
        "metrics-server",
        [
            *plane.machine.enter_network,
            parts.locate("metrics-server")["metrics-server"],
            *(
                f"--{prefix}kubeconfig={plane.kubeconfig}"
                for prefix in ("", "authentication-", "authorization-")
            ),
            f"--secure-port={_PORT}",
            f"--tls-cert-file={plane.folder / 'server.crt'}",
            f"--tls-private-key-file={plane.folder / 'server.key'}",
            f"--kubelet-certificate-authority={plane.folder / 'ca.crt'}",
            f"--kubelet-preferred-address-types={plane.options.imitation.address_types}",
            f"--kubelet-use-node-status-port={use_node_port}",
            "--metric-resolution=15s",
        ],
        log=plane.folder / "metrics-server.log",
        ready=lambda: health.answers("/livez"),
    )
    await process.start()
    await plane.apply(_build_registration(plane.machine.networks[0].address))
    await plane.kubectl("wait", f"apiservice/{_API}", "--for=condition=Available", "--timeout=2m")


def _build_registration(address: str) -> list[Object]:
    """Build the objects that make the API server forward the metrics API to this address."""
    return [
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": _NAME,
            "spec": {"ports": [{"name": "https", "port": 443}]},
        },
        {
            "apiVersion": "v1",
            "kind": "Endpoints",
            "metadata": _NAME,
            "subsets": [
                {"addresses": [{"ip": address}], "ports": [{"name": "https", "port": _PORT}]}
            ],
        },
        {
            "apiVersion": "apiregistration.k8s.io/v1",
            "kind": "APIService",
            "metadata": {"name": _API},
            "spec": {
                "service": _NAME,
                "group": "metrics.k8s.io",
                "version": "v1beta1",
                "insecureSkipTLSVerify": True,
                "groupPriorityMinimum": 100,
                "versionPriority": 100,
            },
        },
    ]
