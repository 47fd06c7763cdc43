"""The baseline of `bench.agent`: a process that only lists and watches nodes and pods.

    python -m bench._bare_watcher URL FOLDER_WITH_CERTIFICATES

It uses the same HTTP client as the agent, and imports the libraries that any agent needs: aiohttp,
msgspec and nats-py. It prints one JSON line when the lists are complete, and then reads the watches
until it is killed.
"""

from __future__ import annotations

import asyncio
import json
import ssl
import sys
import time
from pathlib import Path

import aiohttp
import msgspec
import nats

PAGE_SIZE = 500


class _Metadata(msgspec.Struct, rename="camel"):
    resource_version: str
    continue_: str = msgspec.field(name="continue", default="")


class _Page(msgspec.Struct):
    metadata: _Metadata


async def list_all(session: aiohttp.ClientSession, url: str, kind: str) -> str:
    """Read all pages of a resource list, and return the resource version to watch from."""
    continue_token = ""
    while True:
        query = f"limit={PAGE_SIZE}" + (f"&continue={continue_token}" if continue_token else "")
        async with session.get(f"{url}/api/v1/{kind}?{query}") as response:
            response.raise_for_status()
            metadata = msgspec.json.decode(await response.read(), type=_Page).metadata
        if not metadata.continue_:
            return metadata.resource_version
        continue_token = metadata.continue_


async def watch_forever(session: aiohttp.ClientSession, url: str, kind: str, since: str) -> None:
    """Watch a resource and discard the events. List it again whenever the watch ends."""
    while True:
        query = f"watch=1&timeoutSeconds=3600&resourceVersion={since}"
        async with session.get(f"{url}/api/v1/{kind}?{query}") as response:
            while await response.content.readany():
                pass
        since = await list_all(session, url, kind)


async def main(url: str, folder: Path) -> None:
    """List nodes and pods, print how long that took, and then watch them."""
    tls = ssl.create_default_context(cafile=str(folder / "ca.crt"))
    tls.load_cert_chain(folder / "admin.crt", folder / "admin.key")
    timeout = aiohttp.ClientTimeout(total=None)
    connector = aiohttp.TCPConnector(ssl=tls)
    async with aiohttp.ClientSession(connector=connector, timeout=timeout) as session:
        begun = time.perf_counter()
        async with asyncio.TaskGroup() as watches:
            for kind in ("nodes", "pods"):
                since = await list_all(session, url, kind)
                watches.create_task(watch_forever(session, url, kind, since))
            took_s = time.perf_counter() - begun
            print(json.dumps({"took_s": took_s, "nats": nats.__name__}), flush=True)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], Path(sys.argv[2])))
