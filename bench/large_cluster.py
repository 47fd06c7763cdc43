"""Fast creation of thousands of nodes and tens of thousands of pods on a real control plane.

Creating each object through the API would take many minutes on a small machine. Instead, one node
and one pod for each resource request are created normally, and KWOK makes them Ready and Running.
All other objects are copies of these templates, written directly into etcd under names of the same
length. The API server and its clients see ordinary objects.
"""

from __future__ import annotations

import asyncio
import base64
import itertools
from collections.abc import Iterable, Mapping
from types import MappingProxyType
from typing import Self
from uuid import UUID

import aiohttp
import msgspec

from bench.kubernetes_client import AdminClient
from tools.cluster.api import Object
from tools.cluster.controlplane import ControlPlane

_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
_LOG_LEVEL_FLAG = "--log=info"
# This text occurs in the message of the Ready condition that KWOK sets.
_READY_MESSAGE = "posting ready"
_POLL_INTERVAL_S = 0.5
# etcd allows at most 128 operations in one transaction.
_PUTS_PER_TRANSACTION = 100
_TEAMS = 20
_REQUESTS = [
    {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}
    for cpu, memory in itertools.product((50, 100, 250, 500), (64, 256, 1024))
]
_LABELS = ("region", "zone", "instance-type", "capacity-type", "image", "generation", "owner")


class LargeCluster:
    """A generator that fills a control plane with many nodes and pods, and then changes them."""

    def __init__(
        self, plane: ControlPlane, client: AdminClient, etcd: EtcdClient, *, nodes: int, pods: int
    ) -> None:
        self.nodes, self.pods = nodes, pods
        self._plane, self._client, self._etcd = plane, client, etcd
        self._serial = itertools.count()
        self._template_node = b""
        self._template_pods: list[bytes] = []

    async def fill(self) -> None:
        """Create all nodes and pods, and wait until the API server serves them and is idle."""
        await self._create_templates()
        shapes = range(len(_REQUESTS))
        self._template_node = await self._etcd.get(f"minions/{_node_name(0)}")
        await self._etcd.put(map(self._copy_node, range(1, self.nodes)))
        self._template_pods = [await self._etcd.get(f"pods/{_pod_key(shape)}") for shape in shapes]
        await self._etcd.put(map(self._copy_pod, range(len(shapes), self.pods)))
        await self._wait_for_count("/api/v1/nodes", self.nodes)
        await self._wait_for_count("/api/v1/pods", self.pods)
        # KWOK creates a Lease for each node, and is idle once it has done so.
        await self._wait_for_count(_LEASES, self.nodes)

    async def send_heartbeat(self, number: int) -> None:
        """Update the status of a node, as its kubelet does every five minutes."""
        condition = f"{next(self._serial):0{len(_READY_MESSAGE)}d}"
        await self._etcd.put([self._copy_node(1 + number % (self.nodes - 1), condition)])

    async def touch_pod(self, number: int) -> None:
        """Update a copied pod without changing its resource requests.

        The change is written to etcd, because a patch would cost the API server several
        milliseconds of CPU.
        """
        first = len(self._template_pods)
        level = f"--log={next(self._serial) % 10_000:04d}"
        copy = self._copy_pod(first + number % (self.pods - first), {_LOG_LEVEL_FLAG: level})
        await self._etcd.put([copy])

    async def run_short_lived_pod(self, _number: int) -> None:
        """Create a pod, let it run for a second, and delete it."""
        number = self.pods + next(self._serial)
        await self._create(number, number % self.nodes)
        await asyncio.sleep(1.0)
        await self._client.ask("DELETE", _pod_path(number))

    async def _create_templates(self) -> None:
        """Create the node and the pods that serve as templates for the copies."""
        api = self._plane.api
        for team in map(_namespace_name, range(_TEAMS)):
            namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": team}}
            await self._plane.apply(namespace)
            path = f"/api/v1/namespaces/{team}/serviceaccounts/default"
            await api.wait(path, lambda _: True)
        labels = {f"example.com/{key}": f"{key}-1" for key in _LABELS}
        prefix = _node_name(0).removesuffix("-0")
        await self._plane.add_nodes(1, cpu="64", memory="256Gi", labels=labels, prefix=prefix)
        for number in range(len(_REQUESTS)):
            await self._create(number, 0)
            await api.wait(_pod_path(number), lambda pod: pod["status"]["phase"] == "Running")

    async def _create(self, number: int, on_node: int) -> None:
        await self._client.ask(
            "POST", _pod_path(number).rpartition("/")[0], build_bound_pod(number, on_node)
        )

    def _copy_node(self, number: int, condition: str = _READY_MESSAGE) -> tuple[str, bytes]:
        names = {_node_name(0): _node_name(number), _READY_MESSAGE: condition}
        return f"minions/{_node_name(number)}", copy_stored_object(
            self._template_node, number, names
        )

    def _copy_pod(
        self, number: int, changed: Mapping[str, str] = MappingProxyType({})
    ) -> tuple[str, bytes]:
        shape = number % len(self._template_pods)
        names = {
            _pod_name(shape): _pod_name(number),
            _namespace_name(shape): _namespace_name(number),
            _service_name(shape): _service_name(number),
            _node_name(0): _node_name(number % self.nodes),
            **changed,
        }
        return f"pods/{_pod_key(number)}", copy_stored_object(
            self._template_pods[shape], self.nodes + number, names
        )

    async def _wait_for_count(self, path: str, expected: int) -> None:
        """Wait until the API server lists at least this many objects at `path`."""
        count = 0
        while count < expected:
            await asyncio.sleep(_POLL_INTERVAL_S)
            body = await self._client.ask("GET", f"{path}?limit=1")
            page = msgspec.json.decode(body, type=_Page)
            count = 1 + page.metadata.remaining_item_count


def build_bound_pod(number: int, on_node: int) -> Object:
    """Return a pod that is bound to a node and resembles a pod of a Deployment."""
    container = {
        "name": "main",
        "image": f"registry.example.com/team/{_service_name(number)}:1.2.3",
        "args": ["--listen=:8080", "--metrics=:9090", _LOG_LEVEL_FLAG],
        "env": [{"name": f"SETTING_{index}", "value": f"value-{index}" * 3} for index in range(12)],
        "ports": [{"containerPort": 8080}, {"containerPort": 9090}],
        "resources": {"requests": _REQUESTS[number % len(_REQUESTS)]},
    }
    labels = {"app": _service_name(number), "tier": "backend", "version": "1.2.3"}
    return {
        "metadata": {"name": _pod_name(number), "labels": labels},
        "spec": {"nodeName": _node_name(on_node), "containers": [container]},
    }


def copy_stored_object(template: bytes, number: int, replacements: Mapping[str, str]) -> bytes:
    """Copy an object in etcd's protobuf encoding, with a new UID and with strings replaced.

    Args:
        template: The stored bytes of the original.
        number: The number from which the new UID is derived.
        replacements: The new string for each old string. Both must have the same length.
    """
    # The bytes 2a 24 introduce protobuf field 5 with a length of 36, which is `metadata.uid`. The
    # UID starts eight characters before its first dash.
    start = template.index(b"-", template.index(b"\x2a\x24")) - 8
    value = template.replace(template[start : start + 36], str(UUID(int=number)).encode())
    for old, new in replacements.items():
        assert len(old) == len(new), (
            f"{new} must be as long as {old}, since protobuf stores lengths"
        )
        assert old.encode() in value, f"{old} does not occur in the template object"
        value = value.replace(old.encode(), new.encode())
    return value


class _KeyValue(msgspec.Struct):
    value: bytes


class _Range(msgspec.Struct):
    kvs: tuple[_KeyValue, ...]


class _Metadata(msgspec.Struct, rename="camel"):
    remaining_item_count: int = 0


class _Page(msgspec.Struct):
    metadata: _Metadata


class EtcdClient:
    """A client of etcd's JSON gateway, used as an async context manager."""

    def __init__(self, url: str) -> None:
        self._url = f"{url}/v3/kv"

    async def __aenter__(self) -> Self:
        self._session = aiohttp.ClientSession()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    async def get(self, key: str) -> bytes:
        """Return the stored bytes of the Kubernetes object with this key under `/registry/`."""
        body = await self._post("range", {"key": _encode_key(key)})
        (entry,) = msgspec.json.decode(body, type=_Range).kvs
        return entry.value

    async def put(self, objects: Iterable[tuple[str, bytes]]) -> None:
        """Store pairs of key and value, batched into transactions."""
        remaining = iter(objects)
        while batch := list(itertools.islice(remaining, _PUTS_PER_TRANSACTION)):
            puts = [
                {"requestPut": {"key": _encode_key(key), "value": base64.b64encode(value).decode()}}
                for key, value in batch
            ]
            await self._post("txn", {"success": puts})

    async def _post(self, operation: str, body: object) -> bytes:
        data = msgspec.json.encode(body)
        async with self._session.post(f"{self._url}/{operation}", data=data) as response:
            content = await response.read()
            if response.status != 200:
                raise RuntimeError(f"etcd request failed: {response.status} {content.decode()}")
            return content


def _encode_key(key: str) -> str:
    return base64.b64encode(f"/registry/{key}".encode()).decode()


def _node_name(number: int) -> str:
    return f"node-{1000 + number // 10}-{number % 10}"


def _namespace_name(number: int) -> str:
    return f"team-{10 + number % _TEAMS}"


def _service_name(number: int) -> str:
    return f"service-{10 + number % 50}"


def _pod_name(number: int) -> str:
    return f"{_service_name(number)}-7c9d8b6f5-{number:06d}"


def _pod_key(number: int) -> str:
    return f"{_namespace_name(number)}/{_pod_name(number)}"


def _pod_path(number: int) -> str:
    return f"/api/v1/namespaces/{_namespace_name(number)}/pods/{_pod_name(number)}"
