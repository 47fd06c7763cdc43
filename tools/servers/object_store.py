"""An S3 server for tests, based on moto."""

import asyncio
import tempfile
from pathlib import Path
from types import TracebackType
from typing import Self

import urllib3

from tools.installation.python_tools import locate_python
from tools.process.free_ports import reserve_port
from tools.process.processes import Process

BUCKET = "artifacts"


class ObjectStore:
    """An S3 server with one bucket, which listens on all addresses and accepts any credentials."""

    def __init__(self) -> None:
        self._lease = reserve_port()
        self._folder = tempfile.TemporaryDirectory(prefix="mcs-objects-")
        self.port = self._lease.port

    async def __aenter__(self) -> Self:
        interpreter = await asyncio.to_thread(locate_python, "moto")
        self._process = Process(
            "object store",
            # Listen on all addresses, because a `Machine` cannot reach the host's loopback.
            [interpreter, "-m", "moto.server", "-H", "0.0.0.0", "-p", str(self.port)],
            log=Path(self._folder.name) / "moto.log",
            ready=self._make_bucket,
        )
        await self._process.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._process.kill()
        self._lease.release()
        self._folder.cleanup()

    def _make_bucket(self) -> bool:
        url = f"http://127.0.0.1:{self.port}/{BUCKET}"
        try:
            return urllib3.request("PUT", url, retries=False, timeout=5.0).status == 200
        except urllib3.exceptions.HTTPError:
            return False
