"""The driver definition and the StorageClasses of Kubernetes' "External Storage" tests."""

import asyncio
from pathlib import Path

from tools.cluster.api import Api

DRIVER_FILE = Path(__file__).with_name("storage_driver.yaml")
_CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
_POLL_INTERVAL_S = 0.5


async def mirror_classes(source: Api, target: Api, prefix: str) -> None:
    """Copy each StorageClass whose name has the prefix to the target, until cancelled.

    Each test creates a class in the source, and mcs never creates classes in a target. The copies
    are not deleted, because the provisioner may still need them to delete volumes.
    """
    copied: set[str] = set()
    while True:
        for storage_class in await source.items(_CLASSES):
            name = storage_class["metadata"]["name"]
            if name.startswith(prefix) and name not in copied:
                await target.create(_CLASSES, {**storage_class, "metadata": {"name": name}})
                copied.add(name)
        await asyncio.sleep(_POLL_INTERVAL_S)
