"""Runs kube-proxy for a cluster with real containers, so that addresses of Services lead somewhere.

await kube_proxy(plane).start()  # for its pods, and for what runs with `machine.enter_network`
"""

from tools.cluster.api import Api
from tools.cluster.controlplane import ControlPlane
from tools.installation import parts
from tools.process.processes import Process

_HEALTH_PORT = 10246  # free in the machine's own network
_HOST_STAYS = (  # these settings of the kernel are not all the machine's own
    "--conntrack-max-per-core=0",
    "--conntrack-tcp-timeout-established=0",
    "--conntrack-tcp-timeout-close-wait=0",
    "--oom-score-adj=0",
)


def kube_proxy(plane: ControlPlane) -> Process:
    """The process, not yet started. It changes the rules of the machine's network only."""
    assert plane.machine is not None, "only clusters with a machine have containers"
    address = f"{plane.address}:{_HEALTH_PORT}"
    health = Api(f"http://{address}", plane.folder / "ca.crt")
    return Process(
        "kube-proxy",
        [
            *plane.machine.enter,
            parts.locate("kubernetes")["kube-proxy"],
            *_HOST_STAYS,
            *(f"--kubeconfig={plane.kubeconfig}", f"--hostname-override={plane.name}-node"),
            *(f"--healthz-bind-address={address}", "--proxy-mode=iptables"),
        ],
        log=plane.folder / "kube-proxy.log",
        ready=lambda: health.answers("/livez"),
    )
