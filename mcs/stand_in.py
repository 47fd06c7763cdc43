"""The program of a stand-in pod, which gives a remote pod an IP address in its source cluster.

The stand-in listens on the ports of the remote pod, and forwards each connection to the relay of
its own cluster. It has no credentials. Its command line is
`python -m mcs.stand_in RELAY_HOST RELAY_PORT READINESS_PORT POD_UID`.

Each connection to the relay starts with one line of JSON:

- `{"uid": ...}` subscribes to instructions. The relay sends `{"ports": [...], "problem": "..."}`
  after each change and at least every few seconds. An empty problem means that the pod is
  reachable. An instruction without ports leaves the ports unchanged. An instruction has
  `"needed": true` while the proxy shows the address of this stand-in.
- `{"uid": ..., "port": ..., "client": ...}` is followed by the bytes of a client's connection.

Stand-ins keep running while mcs is upgraded, so every later relay must understand these lines.

A cluster can have thousands of stand-ins. This module therefore imports only the standard library.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import resource
import signal
import socket
import struct
import sys
from typing import Final

PROBLEM_PREFIX: Final = "unreachable: "
"""The start of a log line that the agent copies into the `Ready` condition of the proxy."""

CONNECT_TIMEOUT_S: Final = 5.0
# The stand-in subscribes again if the relay sends no instruction for this long.
SILENCE_S: Final = 20.0
FIRST_RETRY_S: Final = 0.1
MAX_RETRY_S: Final = 2.0
# After the end of a subscription, the stand-in tries this long to reach another replica of the
# relay before it reports a problem. The Service can still lead to the stopped replica for a moment.
FAILOVER_S: Final = 3.0
# After SIGTERM, the stand-in keeps serving until its replacement has taken over. It then exits when
# it has had no connection for `IDLE_EXIT_S`, or after `DRAIN_S` at the latest.
IDLE_EXIT_S: Final = 10.0
DRAIN_S: Final = 30.0
_CHUNK_BYTES: Final = 64 * 1024
_KEEPALIVE_S: Final = 30
_RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)
_FLUSH_ON_CLOSE: Final = struct.pack("ii", 0, 0)


class StandInServer:
    """A TCP forwarder whose ports and readiness follow the instructions of the relay.

    Args:
        relay: The host name and port of the relay.
        readiness_port: The port of the readiness probe. It is open while the pod is reachable.
        uid: The UID of this pod, by which the relay finds the remote pod.
        bind_address: The address to listen on, or "" for all addresses of both IP families.
    """

    def __init__(
        self, relay: tuple[str, int], readiness_port: int, uid: str, bind_address: str = ""
    ) -> None:
        self._relay = relay
        self._readiness_port = readiness_port
        self._uid = uid
        self._bind_address = bind_address
        # The relay's IP address is resolved once for each subscription, not for each client.
        self._relay_address = ""
        self._listeners: dict[int, socket.socket] = {}
        self._connections = set[asyncio.Task[None]]()
        self._last_closed_s = 0.0
        self._logged = ""
        self._unneeded = asyncio.Event()
        self._unneeded.set()
        # Whether the current subscription has delivered the ports.
        self._was_instructed = False

    async def run(self, stopping: asyncio.Event) -> None:
        """Forward connections until `stopping` is set and the clients have left."""
        following = asyncio.create_task(self._follow_relay())
        try:
            await stopping.wait()
            while True:
                await self._unneeded.wait()
                await self._drain()
                # The relay's last instruction may have been older than the signal.
                if self._unneeded.is_set():
                    break
        finally:
            for port in [*self._listeners]:
                self._stop_listening(port)
            tasks = [following, *self._connections]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _drain(self) -> None:
        loop = asyncio.get_running_loop()
        self._last_closed_s = loop.time()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(DRAIN_S):
                while (left_s := self._last_closed_s + IDLE_EXIT_S - loop.time()) > 0:
                    await asyncio.sleep(left_s)
                    if self._connections:
                        await asyncio.wait(self._connections)

    async def _follow_relay(self) -> None:
        """Stay subscribed to the relay. The ports stay open while the relay is unreachable."""
        loop = asyncio.get_running_loop()
        retry_s, failover_until_s = FIRST_RETRY_S, 0.0
        while True:
            self._was_instructed, cause = False, ""
            try:
                await self._subscribe()
            except (OSError, ValueError) as error:
                cause = type(error).__name__
            if self._was_instructed:
                retry_s, failover_until_s = FIRST_RETRY_S, loop.time() + FAILOVER_S
            elif loop.time() >= failover_until_s:
                retry_s = min(2 * retry_s, MAX_RETRY_S)
                # Without a relay, the stand-in is useless and must not delay a node drain.
                self._unneeded.set()
                if cause:
                    self._report_unreachable_relay(cause)
            await asyncio.sleep(retry_s)

    def _report_unreachable_relay(self, cause: str) -> None:
        self._report(
            f"the stand-in cannot connect to {self._relay[0]} ({cause}). Check that the "
            f"Deployment mcs-relay runs in this cluster, and that NetworkPolicies let the "
            f"stand-in reach DNS and port {self._relay[1]} of the relay"
        )

    async def _subscribe(self) -> None:
        """Apply the relay's instructions until the relay ends the subscription."""
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            reader, writer = await asyncio.open_connection(*self._relay)
        with contextlib.closing(writer):
            if peer := writer.get_extra_info("peername"):
                self._relay_address = peer[0]
            writer.write(_encode_line(uid=self._uid))
            while line := await _read_instruction(reader):
                instruction = json.loads(line)
                ports = instruction.get("ports")
                self._was_instructed |= ports is not None
                if instruction.get("needed"):
                    self._unneeded.clear()
                else:
                    self._unneeded.set()
                problem = "" if ports is None else self._open_ports(ports)
                self._report(problem or instruction.get("problem", ""))

    def _open_ports(self, ports: list[int]) -> str:
        """Listen on exactly these ports, and return the problem if a port cannot be opened."""
        for port in self._listeners.keys() - {*ports, self._readiness_port}:
            self._stop_listening(port)
        problem = ""
        for port in ports:
            try:
                self._listen(port)
            except OSError as error:
                problem = (
                    f"the stand-in cannot listen on port {port} ({os.strerror(error.errno or 0)})"
                )
        return problem

    def _report(self, problem: str) -> None:
        """Pass or fail the readiness probe, and log each change of the state."""
        if problem:
            self._stop_listening(self._readiness_port)
        else:
            self._listen(self._readiness_port)
        ports = sorted(self._listeners.keys() - {self._readiness_port})
        line = PROBLEM_PREFIX + problem if problem else f"forwarding the ports {ports}"
        if line != self._logged:
            self._logged = line
            sys.stdout.write(line + "\n")
            sys.stdout.flush()

    def _listen(self, port: int) -> None:
        if port in self._listeners:
            return
        both_families = not self._bind_address and socket.has_dualstack_ipv6()
        listener = self._listeners[port] = socket.create_server(
            (self._bind_address, port),
            family=socket.AF_INET6 if both_families else socket.AF_INET,
            dualstack_ipv6=both_families,
            backlog=socket.SOMAXCONN,
        )
        listener.setblocking(False)
        self._watch(port)

    def _watch(self, port: int) -> None:
        if listener := self._listeners.get(port):
            asyncio.get_running_loop().add_reader(listener, self._accept, listener, port)

    def _stop_listening(self, port: int) -> None:
        if listener := self._listeners.pop(port, None):
            asyncio.get_running_loop().remove_reader(listener)
            listener.close()

    def _accept(self, listener: socket.socket, port: int) -> None:
        try:
            client, address = listener.accept()
        except (BlockingIOError, ConnectionAbortedError):
            return
        except OSError:
            # The process has run out of file descriptors. Clients wait in the backlog.
            loop = asyncio.get_running_loop()
            loop.remove_reader(listener)
            loop.call_later(FIRST_RETRY_S, self._watch, port)
            return
        if port == self._readiness_port:
            client.close()
            return
        # A socket for both IP families reports IPv4 clients as IPv4-mapped IPv6 addresses.
        task = asyncio.create_task(self._forward(client, port, address[0].removeprefix("::ffff:")))
        self._connections.add(task)
        task.add_done_callback(self._connections.discard)
        task.add_done_callback(lambda _: client.close())

    async def _forward(self, client: socket.socket, port: int, address: str) -> None:
        """Connect a client to the relay. If either side fails, reset the other side."""
        loop = asyncio.get_running_loop()
        family = socket.AF_INET6 if ":" in self._relay_address else socket.AF_INET
        try:
            with _configure(client), _configure(socket.socket(family)) as relay:
                async with asyncio.timeout(CONNECT_TIMEOUT_S):
                    await loop.sock_connect(relay, (self._relay_address, self._relay[1]))
                header = _encode_line(uid=self._uid, port=port, client=address)
                await loop.sock_sendall(relay, header)
                half_closed = set[socket.socket]()
                async with asyncio.TaskGroup() as tasks:
                    tasks.create_task(_copy(client, relay, half_closed))
                    tasks.create_task(_copy(relay, client, half_closed))
                for connection in client, relay:
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _FLUSH_ON_CLOSE)
        except* OSError:
            pass
        finally:
            self._last_closed_s = loop.time()


async def _read_instruction(reader: asyncio.StreamReader) -> bytes:
    # In Python 3.11, `asyncio.wait_for` ignores a cancellation that coincides with the result.
    async with asyncio.timeout(SILENCE_S):
        return await reader.readline()


def _configure(connection: socket.socket) -> socket.socket:
    """Prepare a socket for forwarding, and return it."""
    connection.setblocking(False)
    # Resetting is the default, so that peers see an error even if this process is killed.
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    if sys.platform == "linux":
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, _KEEPALIVE_S)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, _KEEPALIVE_S)
    return connection


async def _copy(
    origin: socket.socket, sink: socket.socket, half_closed: set[socket.socket]
) -> None:
    """Copy one direction of a connection, then half-close `sink` and add it to `half_closed`."""
    loop = asyncio.get_running_loop()
    while data := await loop.sock_recv(origin, _CHUNK_BYTES):
        await loop.sock_sendall(sink, data)
        # Neither call yields while its socket is ready, so let the other connections run.
        await asyncio.sleep(0)
    if origin not in half_closed:
        # The kernel reports a reset only once. If the other direction received that error, the
        # reset looks like a clean end here. This call fails for a socket that was reset.
        origin.getpeername()
    sink.shutdown(socket.SHUT_WR)
    half_closed.add(sink)


def _encode_line(**fields: object) -> bytes:
    return json.dumps(fields).encode() + b"\n"


async def _serve(host: str, port: str, readiness_port: str, uid: str) -> None:
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    await StandInServer((host, int(port)), int(readiness_port), uid).run(stopping)


def main() -> None:
    """Run the stand-in with the arguments of the command line."""
    # Each connection needs two file descriptors, and some container runtimes allow only 1,024.
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    asyncio.run(_serve(*sys.argv[1:]))


if __name__ == "__main__":
    main()
