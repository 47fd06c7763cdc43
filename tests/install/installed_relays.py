"""An installation with two replicas of the relay in each of two clusters."""

import asyncio
import contextlib

from mcs.tunnel.session import ABANDON_AFTER_S
from tools.polling import eventually

INSTALL = "mcs install kind-c1 kind-c2 --share-namespace default --replicas 2"
RELAYS = "/api/v1/namespaces/mcs-system/pods?labelSelector=app.kubernetes.io/name%3Dmcs-relay"


async def change_relays(clusters, *command):
    for plane in clusters.planes.values():
        await plane.kubectl("--namespace=mcs-system", *command, "deployment/mcs-relay")


async def list_relay_uids(clusters):
    pods = [pod for plane in clusters.planes.values() for pod in await plane.api.items(RELAYS)]
    return {pod["metadata"]["uid"] for pod in pods}


async def wait_until_old_relays_are_gone(clusters):
    await change_relays(clusters, "rollout", "status")
    await eventually(
        lambda: list_relay_uids(clusters), accept=lambda uids: len(uids) == 4, timeout_s=120
    )


async def echo(reader, writer):
    with contextlib.suppress(ConnectionError):
        writer.write(b"ping\n")
        return await asyncio.wait_for(reader.readline(), ABANDON_AFTER_S / 2) == b"ping\n"
    return False
