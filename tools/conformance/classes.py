"""Copies the StorageClasses and RuntimeClasses of Kubernetes' tests to the target."""

import asyncio

from tools.cluster.api import Api

_PATHS = ("/apis/storage.k8s.io/v1/storageclasses", "/apis/node.k8s.io/v1/runtimeclasses")
_POLL_INTERVAL_S = 0.5


async def mirror_classes(source: Api, target: Api, prefix: str) -> None:
    """Copy each class whose name has the prefix to the target, until cancelled.

    Each test creates a class in the source, and mcs never creates classes in a target. The copies
    are not deleted, because the provisioner may still need them to delete volumes.
    """
    copied: set[tuple[str, str]] = set()
    while True:
        for path in _PATHS:
            for item in await source.items(path):
                name = item["metadata"]["name"]
                if name.startswith(prefix) and (path, name) not in copied:
                    await target.create(path, {**item, "metadata": {"name": name}})
                    copied.add((path, name))
        await asyncio.sleep(_POLL_INTERVAL_S)
