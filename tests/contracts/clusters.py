"""Environments for the contract of clusters: an API server that can stop, and a new namespace."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from itertools import count

from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.testing.api_server.cluster import MemoryCluster

# Kubernetes rechecks a terminating namespace that contained a pod only every 15 seconds.
PATIENCE_S = 90
_numbers = count()


class MemoryApi:
    """An in-memory API server."""

    async def __aenter__(self):
        self.cluster = MemoryCluster("memory", SystemClock())
        self.namespace = "spot"
        await self.cluster.create(NAMESPACES, {"metadata": {"name": self.namespace}})
        return self

    async def __aexit__(self, *_):
        pass

    async def stop(self):
        self.cluster.stop()

    async def start(self):
        self.cluster.start()

    async def remark(self):
        self.cluster.bookmark()


class KubernetesApi:
    """A real control plane, shared by all tests; each test gets a namespace."""

    def __init__(self, plane):
        self._plane = plane

    async def __aenter__(self):
        self.cluster = await connect(str(self._plane.kubeconfig), connections=8)
        self.namespace = f"spot-{next(_numbers)}"
        await self.cluster.create(NAMESPACES, {"metadata": {"name": self.namespace}})
        accounts = f"/api/v1/namespaces/{self.namespace}/serviceaccounts/default"
        await self._plane.api.wait(accounts, lambda _: True)
        return self

    async def __aexit__(self, *_):
        await self.cluster.close()

    async def stop(self):
        self._plane.processes["apiserver"].kill()

    async def start(self):
        await self._plane.processes["apiserver"].start()


def pod(name="a", *, metadata=None, **spec):
    """A pod manifest with a scheduler name that no scheduler uses."""
    containers = [{"name": "main", "image": "busybox:1", "resources": {}}]
    return {
        "metadata": {"name": name, **(metadata or {})},
        "spec": {"containers": containers, "schedulerName": "nobody", **spec},
    }


def binding(name, node="some-node", **metadata):
    return {"metadata": {"name": name, **metadata}, "target": {"kind": "Node", "name": node}}


async def bind(world, name, **metadata):
    await world.cluster.create(
        PODS,
        binding(name, **metadata),
        namespace=world.namespace,
        name=name,
        subresource="binding",
    )


async def take(events, number):
    """Return the next `number` events as (change, name) pairs, skipping bookmarks."""
    found = []
    async with asyncio.timeout(PATIENCE_S):
        async for event in events:
            if event.change != "BOOKMARK":
                found.append((str(event.change), event.object.metadata.name))
            if len(found) == number:
                return found
    raise AssertionError(f"the watch ended after {found}")


@asynccontextmanager
async def stopped(world):
    await world.stop()
    try:
        yield
    finally:
        await world.start()
