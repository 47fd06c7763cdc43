"""Runs CoreDNS for a cluster with real containers, so that they find Services by their names.

await cluster_dns(plane).start()  # it answers at the address that the kubelet gives to pods
"""

from tools.cluster.api import Api
from tools.cluster.controlplane import ControlPlane
from tools.installation import parts
from tools.process.processes import Process

_READY_PORT = 8181
_SETTINGS = """
cluster.local {{
  bind {host}
  ready {host}:{port}
  errors
  kubernetes {{
    kubeconfig {kubeconfig}
  }}
}}
"""


def cluster_dns(plane: ControlPlane) -> Process:
    """The process, not yet started."""
    assert plane.machine is not None, "only clusters with a machine have containers"
    host, settings = plane.machine.host, plane.folder / "Corefile"
    settings.write_text(_SETTINGS.format(host=host, port=_READY_PORT, kubeconfig=plane.kubeconfig))
    ready = Api(f"http://{host}:{_READY_PORT}", plane.folder / "ca.crt")
    return Process(
        "dns",
        [parts.locate("coredns")["coredns"], "-conf", settings],
        log=plane.folder / "dns.log",
        ready=lambda: ready.answers("/ready"),
    )
