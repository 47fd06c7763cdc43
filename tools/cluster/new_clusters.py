"""Clusters as a new user has them: with real kubelets, storage and load balancers, without mcs.

    async with NewClusters("c1", "c2") as clusters:
        await clusters.run("mcs install kind-c1 kind-c2")

`run` is the user's shell: PATH has mcs and kubectl, and the kubeconfig a context for each cluster,
called as kind does it. The kubelets find images of mcs and NATS.
"""

import asyncio
import os
import shlex
import shutil
import sys
import tempfile
from contextlib import AsyncExitStack
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import yaml

from tools.cluster import mcs_image
from tools.cluster.controlplane import ControlPlane
from tools.cluster.kubelet import NodeOptions, install
from tools.cluster.load_balancer import LoadBalancers
from tools.installation import parts
from tools.servers.nats import nats_server_binary

_ROOT = Path(__file__).parents[2]
_OBJECT = r'{.kind} {.metadata.namespace}/{.metadata.name} {.metadata.labels}{"\n"}'
_VOLUMES = 3  # each is used once


class NewClusters:
    """An async context manager that cleans up at the end."""

    def __init__(self, *names: str) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="mcs-new-clusters-"))
        self._names = names
        self._stack = AsyncExitStack()
        self.planes: dict[str, ControlPlane] = {}
        self.environment: dict[str, str] = {}

    async def __aenter__(self) -> Self:
        try:
            await self._start()
        except BaseException:
            await self.__aexit__(None, None, None)
            raise
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._stack.aclose()
        shutil.rmtree(self.folder, ignore_errors=True)

    async def run(self, command: str) -> tuple[int, str]:
        """Run a shell command; returns its exit code, and its output with the errors."""
        child = await asyncio.create_subprocess_shell(
            command,
            env=self.environment,
            cwd=self.folder,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output, _ = await child.communicate()
        assert child.returncode is not None
        return child.returncode, output.decode()

    async def objects(self) -> dict[str, set[str]]:
        """Kind, name and labels of all objects of each cluster, but for Events."""
        found = {}
        for name, plane in self.planes.items():
            kinds = (await plane.kubectl("api-resources", "--verbs=list", "--output=name")).split()
            wanted = ",".join(kind for kind in kinds if not kind.startswith("events"))
            listed = f"--output=jsonpath={{range .items[*]}}{_OBJECT}{{end}}"
            text = await plane.kubectl("get", wanted, "--all-namespaces", listed)
            found[name] = set(text.splitlines())
        return found

    async def _start(self) -> None:
        await asyncio.to_thread(install)
        image = await asyncio.to_thread(mcs_image.write, self.folder / "mcs.tar")
        node = NodeOptions(programs={"mcs": image, "nats": Path(nats_server_binary())})
        for name in self._names:
            self.planes[name] = ControlPlane(name, node=node)
        await asyncio.gather(
            *(self._stack.enter_async_context(plane) for plane in self.planes.values())
        )
        for name, plane in self.planes.items():
            assert plane.machine
            lease = (
                "--namespace=kube-node-lease",
                f"lease/{name}-node",
            )
            await plane.kubectl("wait", "--for=create", "--timeout=60s", *lease)
            volumes = (plane.machine.folder / f"volume-{number}" for number in range(_VOLUMES))
            await plane.apply(map(_volume, volumes))
            balancers = LoadBalancers(plane.api, plane.machine.host)
            self._stack.enter_context(balancers)
        self.environment = self._shell()

    def _shell(self) -> dict[str, str]:
        """The environment of the user's shell."""
        programs = self.folder / "bin"
        programs.mkdir()
        (programs / "kubectl").symlink_to(parts.locate("kubernetes")["kubectl"])
        mcs = programs / "mcs"
        mcs.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m mcs "$@"\n')
        mcs.chmod(0o755)
        kubeconfig = self.folder / "kubeconfig"
        kubeconfig.write_text(yaml.safe_dump(_kubeconfig(self.planes)))
        return {
            "PATH": f"{programs}:{os.environ['PATH']}",
            "PYTHONPATH": str(_ROOT),
            "HOME": str(self.folder),
            "KUBECONFIG": str(kubeconfig),
            "MCS_REPLICAS": "1",  # the machine may be small
        }


def _kubeconfig(planes: dict[str, ControlPlane]) -> dict[str, Any]:
    """One kubeconfig with a context for each cluster."""
    merged: dict[str, Any] = {"apiVersion": "v1", "kind": "Config"}
    merged |= {"clusters": [], "users": [], "contexts": []}
    for name, plane in planes.items():
        theirs = yaml.safe_load(plane.kubeconfig.read_text())
        ours = f"kind-{name}"
        merged["clusters"].append({"name": ours, "cluster": theirs["clusters"][0]["cluster"]})
        merged["users"].append({"name": ours, "user": theirs["users"][0]["user"]})
        merged["contexts"].append({"name": ours, "context": {"cluster": ours, "user": ours}})
    return merged


def _volume(folder: Path) -> dict[str, Any]:
    """A volume for a claim of at most 5 GiB."""
    folder.mkdir()
    folder.chmod(0o777)  # kubelets do not give folders of the host to a pod's group
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": folder.name},
        "spec": {
            "capacity": {"storage": "5Gi"},
            "accessModes": ["ReadWriteOnce"],
            "hostPath": {"path": str(folder)},
        },
    }
