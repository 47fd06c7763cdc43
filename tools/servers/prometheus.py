"""Runs Prometheus, to check alerts and dashboards: the one on PATH, else Debian's.

Debian's package is unpacked into the cache and not installed, so no service starts.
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
from tools.installation.parts import cache_folder
from tools.process.free_ports import reserve_port
from tools.process.locks import exclusively
from tools.process.processes import Process

_PACKAGE = "prometheus"


class NoPrometheus(RuntimeError):
    """There is no Prometheus, and no package of it; the message says why."""


def locate(program: str) -> Path:
    """The path of `prometheus` or `promtool`. Raises NoPrometheus."""
    if found := shutil.which(program):
        return Path(found)
    folder = cache_folder() / _PACKAGE
    with exclusively(folder):
        if not folder.exists():
            _unpack(folder)
    return folder / "usr/bin" / program


def promtool(*arguments: str | Path) -> str:
    """Run promtool; returns its output. Raises AssertionError with the output if a check fails."""
    command = [str(locate("promtool")), *map(str, arguments)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


class Prometheus:
    """A server that scrapes these ports of this machine each second."""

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
        self._pool = urllib3.PoolManager(retries=False, timeout=30.0)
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
        """The data of an answer of Prometheus' HTTP API. Raises AssertionError on an error."""
        url = f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        response = await asyncio.to_thread(self._pool.request, "GET", url)
        answer = json.loads(response.data)
        assert answer["status"] == "success", f"{path} {parameters}: {answer}"
        return answer["data"]

    def _is_ready(self) -> bool:
        try:
            return self._pool.request("GET", f"{self.url}/-/ready").status == 200
        except urllib3.exceptions.HTTPError:
            return False


def _unpack(folder: Path) -> None:
    if not shutil.which("apt-get"):
        raise NoPrometheus("install Prometheus: it is not on PATH, and there is no apt-get")
    scratch_folder = tempfile.TemporaryDirectory(dir=folder.parent, prefix=".prometheus-")
    with exclusively(LOCK), scratch_folder as scratch:
        download = ["apt-get", "download", "-qq", _PACKAGE]
        if _fails(download, scratch):
            _fails(["apt-get", "update", "-qq"], scratch)
            if reason := _fails(download, scratch):
                raise NoPrometheus(f"{' '.join(download)} failed:\n{reason}")
        (package,) = Path(scratch).glob("*.deb")
        if reason := _fails(["dpkg", "-x", package.name, "unpacked"], scratch):
            raise NoPrometheus(f"{package.name} cannot be unpacked:\n{reason}")
        (Path(scratch) / "unpacked").rename(folder)


def _fails(command: list[str], folder: str) -> str:
    """Run a command; returns its output if it failed, else nothing."""
    result = subprocess.run(
        command, cwd=folder, env=dict(os.environ), capture_output=True, text=True, check=False
    )
    return result.stdout + result.stderr + "failed" if result.returncode else ""
