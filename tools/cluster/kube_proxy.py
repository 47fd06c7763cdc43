"""kube-proxy for a cluster with real containers, so that Service IPs are routed to pods.

The rules apply to the cluster's pods, and to commands that run with `machine.enter_network`:

    await kube_proxy(plane).start()
"""

from tools.cluster.api import Api
from tools.cluster.controlplane import ControlPlane
from tools.installation import parts
from tools.process.processes import Process

# A fixed port is safe, because each machine has its own network namespace.
_HEALTH_PORT = 10246
# Some of these kernel settings are shared with the host, so kube-proxy must not change them.
_KEEP_HOST_SETTINGS = (
    "--conntrack-max-per-core=0",
    "--conntrack-tcp-timeout-established=0",
    "--conntrack-tcp-timeout-close-wait=0",
    "--oom-score-adj=0",
)


def kube_proxy(plane: ControlPlane) -> Process:
    """Return a kube-proxy process for a cluster, without starting it.

    The process changes iptables rules only in the network namespace of the cluster's machine.
    """
    assert plane.machine is not None, "kube-proxy needs a cluster with a real kubelet (`node=…`)"
    address = f"{plane.address}:{_HEALTH_PORT}"
    health = Api(f"http://{address}", plane.folder / "ca.crt")
    platform_flags = plane.options.imitation.flags.get("kube-proxy", {})
    return Process(
        "kube-proxy",
        [
            *plane.machine.enter,
            parts.locate("kubernetes")["kube-proxy"],
            *_KEEP_HOST_SETTINGS,
            *(f"--kubeconfig={plane.kubeconfig}", f"--hostname-override={plane.name}-node"),
            *(f"--healthz-bind-address={address}", "--proxy-mode=iptables"),
            *(f"--{name}={value}" for name, value in platform_flags.items()),
        ],
        log=plane.folder / "kube-proxy.log",
        ready=lambda: health.answers("/livez"),
    )
