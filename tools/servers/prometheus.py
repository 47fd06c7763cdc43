"""Prometheus for testing alerts and dashboards, taken from PATH or from the Debian package.

The Debian package is only unpacked into the cache, because installing it would start a service.
"""

import asyncio
import json
import os
import shutil
import subprocess
import tempfile
import urllib.parse
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Self

import urllib3
import yaml

from tools.installation.debian_packages import LOCK
from tools.installation.parts import get_cache_folder
from tools.process.free_ports import reserve_port
from tools.process.locks import lock_exclusively
from tools.process.processes import Process

_PACKAGE = "prometheus"


class PrometheusUnavailable(RuntimeError):
    """Prometheus is not on PATH, and downloading it failed. The message gives the reason."""


def locate(program: str) -> Path:
    """Return the path of `prometheus` or `promtool`, and download it first if necessary.

    Raises:
        PrometheusUnavailable: The program is not on PATH, and the download failed.
    """
    if on_path := shutil.which(program):
        return Path(on_path)
    folder = get_cache_folder() / _PACKAGE
    with lock_exclusively(folder):
        if not folder.exists():
            _unpack(folder)
    return folder / "usr/bin" / program


def run_promtool(*arguments: str | Path) -> str:
    """Run promtool and return its standard output.

    Raises:
        AssertionError: promtool failed. The message is its output.
    """
    command = [str(locate("promtool")), *map(str, arguments)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


class Prometheus:
    """A Prometheus server that scrapes the given loopback ports every second."""

    def __init__(self, folder: Path, ports: Iterable[int], rules: Path) -> None:
        self._lease = reserve_port()
        self.url = f"http://127.0.0.1:{self._lease.port}"
        targets = [f"127.0.0.1:{port}" for port in ports]
        configuration = folder / "prometheus.yaml"
        settings = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(rules)],
            "scrape_configs": [{"job_name": "mcs", "static_configs": [{"targets": targets}]}],
        }
        configuration.write_text(yaml.safe_dump(settings))
        # Connections are not reused, because Prometheus may close an idle one as a request is sent.
        self._pool = urllib3.PoolManager(
            retries=False, timeout=30.0, headers={"Connection": "close"}
        )
        self._process = Process(
            "prometheus",
            [
                locate("prometheus"),
                f"--config.file={configuration}",
                f"--storage.tsdb.path={folder / 'prometheus'}",
                f"--web.listen-address=127.0.0.1:{self._lease.port}",
            ],
            log=folder / "prometheus.log",
            ready=self._is_ready,
        )

    async def __aenter__(self) -> Self:
        await self._process.start()
        return self

    async def __aexit__(self, *error: object) -> None:
        self._process.kill()
        self._pool.clear()
        self._lease.release()

    async def get(self, path: str, **parameters: object) -> Any:
        """Query an endpoint of the Prometheus HTTP API, and return the `data` of the response.

        Raises:
            AssertionError: Prometheus returned an error.
        """
        url = f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        response = await asyncio.to_thread(self._pool.request, "GET", url)
        body = json.loads(response.data)
        assert body["status"] == "success", f"{path} {parameters}: {body}"
        return body["data"]

    def _is_ready(self) -> bool:
        try:
            return self._pool.request("GET", f"{self.url}/-/ready").status == 200
        except urllib3.exceptions.HTTPError:
            return False


def _unpack(folder: Path) -> None:
    if not shutil.which("apt-get"):
        raise PrometheusUnavailable(
            "install Prometheus manually: neither it nor apt-get is on PATH"
        )
    scratch_folder = tempfile.TemporaryDirectory(dir=folder.parent, prefix=".prometheus-")
    with lock_exclusively(LOCK), scratch_folder as scratch:
        download = ["apt-get", "download", "-qq", _PACKAGE]
        if _run_for_error(download, scratch):
            # The package lists may be missing or outdated, so update them and try again.
            _run_for_error(["apt-get", "update", "-qq"], scratch)
            if reason := _run_for_error(download, scratch):
                raise PrometheusUnavailable(f"{' '.join(download)} failed:\n{reason}")
        (package,) = Path(scratch).glob("*.deb")
        if reason := _run_for_error(["dpkg", "-x", package.name, "unpacked"], scratch):
            raise PrometheusUnavailable(f"{package.name} cannot be unpacked:\n{reason}")
        (Path(scratch) / "unpacked").rename(folder)


def _run_for_error(command: list[str], folder: str) -> str:
    """Run a command, and return its output if it failed or an empty string if it succeeded."""
    result = subprocess.run(
        command, cwd=folder, env=dict(os.environ), capture_output=True, text=True, check=False
    )
    return result.stdout + result.stderr + "failed" if result.returncode else ""
