"""mcs on clusters whose only way out is tinyproxy, which needs a password and allows port 443."""

import subprocess

import pytest

from tests.platforms.first_day import MARKS, FirstDay, build_fetch_arguments
from tests.platforms.installation import Installation, run_installation
from tools.cluster.commands import Options
from tools.process.processes import Process

pytestmark = [*MARKS, pytest.mark.needs("tinyproxy")]
PROXY_PORT = 3128
SETTINGS = """
Listen {host}
Port {port}
BasicAuth mcs secret
ConnectPort 443
Filter "{allowed}"
FilterType fnmatch
FilterDefaultDeny Yes
"""


class ProxiedInstallation(Installation):
    async def install(self):
        # The load balancer of NATS has this address too.
        self.host = self.planes["c1"].machine.host
        await self._start_proxy()
        variable = f"--from-literal=HTTPS_PROXY=http://mcs:secret@{self.host}:{PROXY_PORT}"
        for plane in self.planes.values():
            drop_direct_connections(plane.machine)
            await plane.kubectl("create", "namespace", "mcs-system")
            await plane.kubectl("-n=mcs-system", "create", "secret", "generic", "proxy", variable)
        await super().install("--nats-port=443", "--proxy-secret=proxy")

    async def _start_proxy(self):
        settings, allowed, log = (self.folder / f"proxy.{end}" for end in ("conf", "hosts", "log"))
        allowed.write_text(f"{self.host}\n")
        settings.write_text(SETTINGS.format(host=self.host, port=PROXY_PORT, allowed=allowed))
        self.proxy = Process(
            "tinyproxy",
            ["tinyproxy", "-d", "-c", settings],
            log=log,
            ready=lambda: "Accepting connections" in log.read_text(),
        )
        self._stack.callback(self.proxy.kill)
        await self.proxy.start()


def drop_direct_connections(machine):
    """Silently drop each connection that a pod opens to the outside, except those to the proxy."""
    rule = f"-t mangle -I FORWARD -o eth+ -p tcp --syn ! --dport {PROXY_PORT} -j DROP"
    subprocess.run([*machine.enter_network, "iptables", *rule.split()], check=True)


@pytest.fixture(scope="module")
def clusters():
    with run_installation(Options(), Options(), ProxiedInstallation) as started:
        yield started


class TestFirstDay(FirstDay):
    pass


async def test_a_pod_cannot_reach_nats_directly(clusters):
    connect = f"exec deployment/local-c2 -- nc -w 3 {clusters.host} 443 || true"

    await clusters.expect("c2", connect, "timed out")


async def test_mcs_reconnects_after_the_proxy_was_killed(clusters):
    clusters.proxy.kill()
    clusters.proxy.log.unlink()
    await clusters.proxy.start()

    await clusters.expect("c1", build_fetch_arguments("remote-c1", "local-c1"), "local-c1")
    assert f"CONNECT {clusters.host}:443" in clusters.proxy.log.read_text()
