"""A Docker engine for tests that run the official NATS image.

`python -m tools.servers.docker_engine up` uses a running engine if there is one. Otherwise, as root
on Debian, it installs `docker.io` and starts `dockerd` without a bridge or firewall rules, which
also works in a minimal virtual machine. Containers then have only the host network, so start them
with `network_mode="host"`. The command prints the DOCKER_HOST to use, or the reason for a failure.

A registry may be unreachable. If the engine lacks the NATS image, this module therefore builds an
image with the same name and layout from the nats-server package on PyPI.
"""

import asyncio
import io
import os
import signal
import socket
import subprocess
import sys
import tarfile
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import docker  # type: ignore[import-untyped]
from docker.errors import DockerException  # type: ignore[import-untyped]

from tools.installation import debian_packages
from tools.installation.debian_packages import NotInstalled
from tools.installation.parts import get_cache_folder
from tools.polling import WaitTimeout, eventually
from tools.process.locks import lock_exclusively
from tools.servers.nats import locate_nats_server

DEFAULT_HOST = "unix:///var/run/docker.sock"
_START_TIMEOUT_S = 60.0
# The default driver is tried first. vfs copies entire layers, but it works on every file system.
_STORAGE_DRIVERS = (None, "vfs")
_NATS_CONFIG = "port: 4222\nmonitor_port: 8222\nserver_name: $HOSTNAME\n"
_IMAGE_CHANGES = [
    'ENTRYPOINT ["/nats-server"]',
    'CMD ["--config", "nats-server.conf"]',
    "EXPOSE 4222 6222 8222",
]


class DockerUnavailable(RuntimeError):
    """No Docker engine is running, and starting one failed. The message gives the reason."""


def ensure_running() -> str:
    """Ensure that a Docker engine with the NATS image is running, and return its DOCKER_HOST.

    Raises:
        DockerUnavailable: No engine is running, and none could be started.
    """
    host = os.environ.get("DOCKER_HOST", DEFAULT_HOST)
    if not is_responding(host):
        if host != DEFAULT_HOST:
            raise DockerUnavailable(f"no Docker engine responds at DOCKER_HOST={host}")
        try:
            debian_packages.install({"dockerd": "docker.io"})
        except NotInstalled as error:
            raise DockerUnavailable(f"no Docker engine responds: {error}") from error
        # Several test processes can get here at the same time.
        with lock_exclusively(_get_state_folder()):
            if not is_responding(host):
                _start(host)
    with closing(docker.DockerClient(base_url=host)) as client:
        _ensure_nats_image(client)
    return host


def stop() -> None:
    """Stop the Docker engine if `ensure_running` started it."""
    file = _get_state_folder() / "dockerd.pid"
    if file.exists():
        pid = int(file.read_text())
        # The PID file may be stale, and its PID may belong to an unrelated process.
        if "dockerd" in _read_command_line(pid):
            os.kill(pid, signal.SIGTERM)
            _wait(lambda: not _read_command_line(pid), _START_TIMEOUT_S)
        file.unlink(missing_ok=True)


def get_nats_image_name() -> str:
    """Return the name of the official NATS image for the installed nats-server version."""
    command = [locate_nats_server(), "--version"]
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    return f"nats:{output.rpartition('v')[2].strip()}"


def _start(host: str) -> None:
    """Start dockerd as a daemon, which outlives this process."""
    if os.geteuid() != 0:
        raise DockerUnavailable("no Docker engine responds, and only root can start one")
    folder = _get_state_folder()
    folder.mkdir(parents=True, exist_ok=True)
    log = folder / "dockerd.log"
    # After a crash, dockerd mistakes any process that has inherited a PID for its predecessor.
    for file in folder / "dockerd.pid", folder / "run/containerd/containerd.pid":
        if file.exists() and file.stem not in _read_command_line(int(file.read_text() or 0)):
            file.unlink()
    for driver in _STORAGE_DRIVERS:
        command = [
            *("dockerd", f"--host={host}", "--iptables=false", "--ip6tables=false"),
            *("--bridge=none", f"--pidfile={folder / 'dockerd.pid'}"),
            f"--exec-root={folder / 'run'}",
            *([] if driver is None else [f"--storage-driver={driver}"]),
        ]
        with log.open("wb") as output:
            child = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        if _wait(lambda: is_responding(host) or child.poll() is not None, _START_TIMEOUT_S):  # noqa: B023
            if child.poll() is None:
                # Without an exit code, Python warns about the daemon, and that fails the next test.
                child.returncode = 0
                return
        else:
            child.kill()
    raise DockerUnavailable(f"dockerd did not start:\n{log.read_text(errors='replace')[-4_000:]}")


def _ensure_nats_image(client: docker.DockerClient) -> None:
    repository, _, tag = get_nats_image_name().partition(":")
    if client.images.list(name=f"{repository}:{tag}"):
        return
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.add(locate_nats_server(), "nats-server")
        settings = tarfile.TarInfo("nats-server.conf")
        settings.size = len(_NATS_CONFIG)
        tar.addfile(settings, io.BytesIO(_NATS_CONFIG.encode()))
    client.api.import_image_from_data(
        archive.getvalue(), repository=repository, tag=tag, changes=_IMAGE_CHANGES
    )


def is_responding(host: str) -> bool:
    """Return whether a Docker engine responds at this address."""
    # The Docker client leaves its socket open if it cannot connect. The resulting ResourceWarning
    # would fail whichever test runs next, so try the connection first.
    if host.startswith("unix://"):
        with socket.socket(socket.AF_UNIX) as probe:
            if probe.connect_ex(host.removeprefix("unix://")):
                return False
    try:
        with closing(docker.DockerClient(base_url=host, timeout=5)) as client:
            return bool(client.ping())
    except DockerException:
        return False


def _wait(condition: Callable[[], bool], timeout_s: float) -> bool:
    try:
        return asyncio.run(eventually(condition, timeout_s=timeout_s))
    except WaitTimeout:
        return False


def _read_command_line(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/cmdline").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def _get_state_folder() -> Path:
    return get_cache_folder() / "docker"


def main() -> None:
    """Run the `up` or `down` command. `up` prints a DOCKER_HOST assignment for the shell."""
    verb = sys.argv[1] if len(sys.argv) == 2 else ""
    try:
        if verb == "up":
            print(f"DOCKER_HOST={ensure_running()}")
        elif verb == "down":
            stop()
        else:
            raise SystemExit("usage: python -m tools.servers.docker_engine up|down")
    except DockerUnavailable as reason:
        raise SystemExit(f"Docker is unavailable: {reason}") from None


if __name__ == "__main__":
    main()
