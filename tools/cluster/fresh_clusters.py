"""Clusters for testing the installation: real kubelets, storage and load balancers, but no mcs.

    async with FreshClusters("c1", "c2") as clusters:
        await clusters.run("mcs install kind-c1 kind-c2")

`run` simulates the user's shell. Its PATH has mcs and kubectl, and its kubeconfig has a context
named `kind-<name>` for each cluster. The kubelets can pull working images of mcs and NATS.
"""

import asyncio
import dataclasses
import os
import shlex
import shutil
import sys
import tempfile
from collections.abc import Mapping
from contextlib import AsyncExitStack
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import yaml

from tools.cluster import mcs_image
from tools.cluster.controlplane import ControlPlane, Options
from tools.cluster.kubelet import NodeOptions, install
from tools.cluster.load_balancer import LoadBalancerController
from tools.cluster.service_network import start_service_network
from tools.installation import parts
from tools.process.output import read_output
from tools.servers.nats import locate_nats_server

_ROOT = Path(__file__).parents[2]
_OBJECT_JSONPATH = r'{.kind} {.metadata.namespace}/{.metadata.name} {.metadata.labels}{"\n"}'
# A released PersistentVolume cannot be bound again, so each installation needs a new one.
_VOLUMES = 3


class FreshClusters:
    """Clusters without mcs and a shell to install it from, used as an async context manager."""

    def __init__(
        self,
        *names: str,
        services: bool = False,
        options: Mapping[str, Options] | None = None,
        node: NodeOptions | None = None,
    ) -> None:
        """Configure the clusters without starting them.

        Args:
            *names: The names of the clusters.
            services: Whether each cluster also runs kube-proxy and CoreDNS.
            options: The settings of the control planes that differ from the default, by name.
            node: The settings of each cluster's node.
        """
        self._options = options or {}
        self._node = node or NodeOptions()
        self._has_services = services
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
        """Run a shell command, and return its exit code and its combined stdout and stderr."""
        child = await asyncio.create_subprocess_shell(
            command,
            env=self.environment,
            cwd=self.folder,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
            process_group=0,
        )
        output, _ = await read_output(child)
        assert child.returncode is not None
        return child.returncode, output.decode()

    async def objects(self) -> dict[str, set[str]]:
        """Return the kind, name and labels of all objects except Events, by cluster."""
        by_cluster = {}
        for name, plane in self.planes.items():
            kinds = (await plane.kubectl("api-resources", "--verbs=list", "--output=name")).split()
            resources = ",".join(kind for kind in kinds if not kind.startswith("events"))
            output_option = f"--output=jsonpath={{range .items[*]}}{_OBJECT_JSONPATH}{{end}}"
            text = await plane.kubectl("get", resources, "--all-namespaces", output_option)
            by_cluster[name] = set(text.splitlines())
        return by_cluster

    async def _start(self) -> None:
        await asyncio.to_thread(install)
        image = await asyncio.to_thread(mcs_image.write_layer, self.folder / "mcs.tar")
        programs = {"mcs": image, "nats": Path(locate_nats_server()), **self._node.programs}
        node = dataclasses.replace(self._node, programs=programs)
        for index, name in enumerate(self._names):
            options = self._options.get(name, Options())
            if self._has_services:
                options = options.with_own_endpoints()
            self.planes[name] = ControlPlane(name, options, node, index)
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
            await plane.apply(map(_create_volume, volumes))
            balancers = LoadBalancerController(plane.api, plane.machine.networks[0].host)
            self._stack.enter_context(balancers)
            if self._has_services:
                await start_service_network(plane)
        self.environment = self._set_up_shell()

    def _set_up_shell(self) -> dict[str, str]:
        """Create the programs and kubeconfig of the user's shell, and return its environment."""
        programs = self.folder / "bin"
        programs.mkdir()
        (programs / "kubectl").symlink_to(parts.locate("kubernetes")["kubectl"])
        mcs = programs / "mcs"
        mcs.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m mcs "$@"\n')
        mcs.chmod(0o755)
        kubeconfig = self.folder / "kubeconfig"
        kubeconfig.write_text(yaml.safe_dump(_merge_kubeconfigs(self.planes)))
        return {
            "PATH": f"{programs}:{os.environ['PATH']}",
            "PYTHONPATH": str(_ROOT),
            "HOME": str(self.folder),
            "KUBECONFIG": str(kubeconfig),
            # The host may have too few resources for more replicas.
            "MCS_REPLICAS": "1",
        }


def _merge_kubeconfigs(planes: dict[str, ControlPlane]) -> dict[str, Any]:
    """Return a kubeconfig with a context for each cluster."""
    merged: dict[str, Any] = {"apiVersion": "v1", "kind": "Config"}
    merged |= {"clusters": [], "users": [], "contexts": []}
    for name, plane in planes.items():
        original = yaml.safe_load(plane.kubeconfig.read_text())
        context = f"kind-{name}"
        merged["clusters"].append({"name": context, "cluster": original["clusters"][0]["cluster"]})
        merged["users"].append({"name": context, "user": original["users"][0]["user"]})
        merged["contexts"].append(
            {"name": context, "context": {"cluster": context, "user": context}}
        )
    return merged


def _create_volume(folder: Path) -> dict[str, Any]:
    """Create a folder, and return a PersistentVolume of 5 GiB that is backed by it."""
    folder.mkdir()
    # The kubelet does not apply a pod's `fsGroup` to hostPath volumes.
    folder.chmod(0o777)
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
