"""kube-router for a cluster with real containers, so that NetworkPolicies are enforced.

    await kube_router(plane).start()

As with most network plugins, a pod accepts all connections from its own node.
"""

from tools.cluster.api import Api
from tools.cluster.controlplane import ControlPlane
from tools.installation import parts
from tools.process.processes import Process

# A fixed port is safe, because each machine has its own network namespace.
_HEALTH_PORT = 10244
_ONLY_FIREWALL = (
    # By default, the router opens BGP sessions and queries the metadata service of EC2.
    "--run-router=false",
    "--disable-source-dest-check=false",
    "--run-service-proxy=false",
    "--run-loadbalancer=false",
    "--enable-cni=false",
    "--run-firewall=true",
)


def kube_router(plane: ControlPlane) -> Process:
    """Return a kube-router process for a cluster, without starting it.

    The process changes iptables rules only in the network namespace of the cluster's machine.
    """
    assert plane.machine is not None, "kube-router needs a cluster with a real kubelet (`node=…`)"
    health = Api(f"http://{plane.address}:{_HEALTH_PORT}", plane.folder / "ca.crt")
    return Process(
        "kube-router",
        [
            *plane.machine.enter,
            parts.locate("kube-router")["kube-router"],
            *_ONLY_FIREWALL,
            *(f"--kubeconfig={plane.kubeconfig}", f"--hostname-override={plane.name}-node"),
            *(f"--enable-ipv{each}={each in plane.options.ip_versions}" for each in (4, 6)),
            f"--service-cluster-ip-range={','.join(plane.service_cidrs)}",
            f"--health-port={_HEALTH_PORT}",
        ],
        log=plane.folder / "kube-router.log",
        ready=lambda: health.answers("/healthz"),
    )
