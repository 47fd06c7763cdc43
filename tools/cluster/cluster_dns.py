"""CoreDNS for a cluster with real containers, so that pods can resolve Service names.

CoreDNS listens on the DNS address that the kubelet configures in pods:

    await cluster_dns(plane).start()
"""

from tools.cluster.api import Api
from tools.cluster.controlplane import ControlPlane
from tools.installation import parts
from tools.process.processes import Process

_READY_PORT = 8181
_COREFILE = """
cluster.local {{
  bind {dns}
  ready {host}:{port}
  errors
  kubernetes {{
    kubeconfig {kubeconfig}
  }}
}}
"""


def cluster_dns(plane: ControlPlane) -> Process:
    """Return a CoreDNS process for a cluster, without starting it."""
    assert plane.machine is not None, "CoreDNS needs a cluster with a real kubelet (`node=…`)"
    host, corefile = plane.machine.host, plane.folder / "Corefile"
    dns = plane.machine.networks[0].host
    corefile.write_text(
        _COREFILE.format(dns=dns, host=host, port=_READY_PORT, kubeconfig=plane.kubeconfig)
    )
    ready = Api(f"http://{host}:{_READY_PORT}", plane.folder / "ca.crt")
    return Process(
        "dns",
        [parts.locate("coredns")["coredns"], "-conf", corefile],
        log=plane.folder / "dns.log",
        ready=lambda: ready.answers("/ready"),
    )
