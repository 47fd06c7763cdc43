"""An in-memory NATS server and client, which replace nats-py below the adapter's `NatsConnection`.

This lets the real adapter run in virtual time while messages are lost, duplicated and delayed. This
module implements subjects, clients and the network, and `jetstream` implements JetStream. Unlike
nats-py, a client has one task for all of its subscriptions. Queue groups are not supported.
"""

from __future__ import annotations

import asyncio
import itertools
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from typing import cast

import nats.errors
from nats.aio.client import Client
from nats.aio.msg import Msg

from mcs.adapters.nats.connection import Headers, NatsConnection
from mcs.events.subjects import matches
from mcs.testing.event_log import MemoryBroker
from simulator.nats.jetstream import MemoryJetStream

Delays = Callable[[str], Sequence[float]]
"""A function that returns the delay in seconds of each copy of a message on a subject.

An empty result drops the message, and several delays duplicate it.
"""
MessageCallback = Callable[[Msg], Awaitable[None]]
NO_RESPONDERS: Headers = {"Status": "503"}


async def return_immediately() -> None:
    """Return immediately, for a client whose process is never paused."""


def deliver_immediately(_subject: str) -> Sequence[float]:
    """Return the delays that deliver a message exactly once and immediately."""
    return (0.0,)


class MemoryNats:
    """An in-memory NATS server, which routes messages between clients and to JetStream."""

    def __init__(self, broker: MemoryBroker) -> None:
        self.broker = broker
        self.jetstream = MemoryJetStream(broker, self)
        self.clients: list[MemoryClient] = []
        self._numbers = itertools.count(1)

    def create_client(
        self,
        *,
        delays: Delays = deliver_immediately,
        wait_until_running: Callable[[], Awaitable[None]] = return_immediately,
    ) -> MemoryClient:
        """Create a client that is connected to this server.

        Args:
            delays: The function that decides which messages are lost, duplicated or delayed.
            wait_until_running: A function that is awaited before each message is sent or received.
                It blocks while the client's process is paused.
        """
        client = MemoryClient(self, next(self._numbers), delays, wait_until_running)
        self.clients.append(client)
        return client

    def has_subscriber(self, subject: str) -> bool:
        """Return whether a connected client has a subscription that matches `subject`."""
        return any(client.find_subscriptions(subject) for client in self.clients)

    def send(
        self,
        to: str,
        data: bytes,
        *,
        subject: str = "",
        reply: str = "",
        headers: Headers | None = None,
    ) -> bool:
        """Deliver a message to the subscribers of `to`, and return whether there were any.

        If `subject` is given, the message carries that subject instead of `to`. JetStream uses this
        to
        deliver a stored message to an inbox.
        """
        delivered = False
        for client in list(self.clients):
            for subscription in client.find_subscriptions(to):
                delivered = True
                client.receive(subscription, to, build_message(subject or to, data, reply, headers))
        return delivered

    def route(self, subject: str, data: bytes, reply: str, headers: Headers | None) -> None:
        """Route a message from a client to JetStream or to the subscribers of its subject."""
        if self.jetstream.handle(subject, data, reply, headers or {}):
            return
        if not self.send(subject, data, reply=reply, headers=headers) and reply:
            self.send(reply, b"", headers=NO_RESPONDERS)


class MemorySubscription:
    """A client's subscription to a subject, with the callback that receives its messages."""

    def __init__(self, client: MemoryClient, subject: str, callback: MessageCallback) -> None:
        self.subject, self.callback = subject, callback
        # Every matching subject starts with this prefix, which allows a fast first comparison.
        self.prefix = subject.partition("*")[0].removesuffix(">")
        self._client = client

    async def unsubscribe(self) -> None:
        """Remove the subscription from its client."""
        self._client.subscriptions.pop(self, None)


class MemoryClient:
    """An in-memory replacement for the part of the nats-py client that `NatsConnection` uses."""

    def __init__(
        self,
        server: MemoryNats,
        number: int,
        delays: Delays,
        wait_until_running: Callable[[], Awaitable[None]],
    ) -> None:
        self.connected = True
        self.is_closed = False
        # There are no other servers to fail over to.
        self.servers = ()
        self.max_payload = server.broker.max_payload
        self.subscriptions: dict[MemorySubscription, None] = {}
        # The adapter accesses this private send buffer of nats-py. Here it is always empty.
        self._pending: list[bytes] = []
        self._pending_data_size = self.pending_data_size = 0
        self._server, self._delays, self._wait_until_running = server, delays, wait_until_running
        self._name, self._numbers = f"_INBOX.{number}", itertools.count(1)
        self._received: deque[tuple[MemorySubscription, Msg]] = deque()
        self._has_messages = asyncio.Event()
        self._connection: NatsConnection | None = None
        # This counter increases with each disconnect, so that messages that were in transit on an
        # earlier connection can be dropped.
        self._generation = 1
        self._tasks: set[asyncio.Task[None]] = set()
        self._dispatcher = asyncio.create_task(self._dispatch())

    @property
    def is_connected(self) -> bool:
        """Whether the client is currently connected to the server."""
        return self.connected

    def connect(self, *, request_timeout_s: float) -> NatsConnection:
        """Create the adapter's `NatsConnection` on top of this client.

        The connection's `connected` event is set as soon as the client is connected.
        """
        connection = NatsConnection(
            cast(Client, self), "nats://memory", request_timeout_s=request_timeout_s
        )
        self._connection = connection
        if self.connected:
            self._run(self._finish_connecting(connection, reconnected=False))
        return connection

    def new_inbox(self) -> str:
        """Return a new unique subject for replies to this client."""
        return f"{self._name}.{next(self._numbers)}"

    async def publish(
        self, subject: str, data: bytes = b"", reply: str = "", headers: Headers | None = None
    ) -> None:
        """Send a message to the server, which may be lost, duplicated or delayed on the way.

        Raises:
            nats.errors.ConnectionClosedError: The client is disconnected.
            nats.errors.MaxPayloadError: The message is too large.
        """
        await self._wait_until_running()
        if not self.connected:
            raise nats.errors.ConnectionClosedError
        if len(data) > self.max_payload:
            raise nats.errors.MaxPayloadError
        for delay_s in self._delays(subject):
            self._run_later(delay_s, lambda: self._server.route(subject, data, reply, headers))

    async def subscribe(
        self, subject: str, *, cb: MessageCallback, **_other: object
    ) -> MemorySubscription:
        """Subscribe the callback `cb` to a subject, ignoring the other options of nats-py."""
        if not self.connected:
            raise nats.errors.ConnectionClosedError
        subscription = MemorySubscription(self, subject, cb)
        self.subscriptions[subscription] = None
        return subscription

    async def close(self) -> None:
        """Close the client permanently."""
        self.end()

    def end(self) -> None:
        """Close the client permanently, from synchronous code."""
        self.is_closed = True
        self.cut()
        if self in self._server.clients:
            self._server.clients.remove(self)
        self._dispatcher.cancel()

    def find_subscriptions(self, subject: str) -> list[MemorySubscription]:
        """Return the subscriptions that match `subject`. A disconnected client has none."""
        if not self.connected:
            return []
        return [
            subscription
            for subscription in self.subscriptions
            if subject.startswith(subscription.prefix) and matches(subscription.subject, subject)
        ]

    def receive(self, subscription: MemorySubscription, to: str, message: Msg) -> None:
        """Receive a message from the server, which may be lost, duplicated or delayed."""
        for delay_s in self._delays(to):
            self._run_later(delay_s, lambda: self._enqueue(subscription, message))

    def cut(self) -> None:
        """Break the connection, and drop the messages that are in transit."""
        if not self.connected:
            return
        self.connected = False
        self._generation += 1
        self._received.clear()
        if self._connection is not None:
            self._run(self._connection.on_disconnected())

    def mend(self) -> None:
        """Restore the connection and its subscriptions."""
        if self.connected or self.is_closed:
            return
        self.connected = True
        if self._connection is not None:
            self._run(self._finish_connecting(self._connection, reconnected=True))

    async def _finish_connecting(self, connection: NatsConnection, *, reconnected: bool) -> None:
        # The connection may have been broken again before this task started.
        if not self.connected:
            return
        if not self.subscriptions:
            await connection.subscribe_inbox()
        if reconnected:
            await connection.on_reconnected()

    def _enqueue(self, subscription: MemorySubscription, message: Msg) -> None:
        self._received.append((subscription, message))
        self._has_messages.set()

    def _run_later(self, delay_s: float, work: Callable[[], None]) -> None:
        """Run `work` after a delay, unless the connection breaks in the meantime."""
        if not delay_s:
            work()
            return
        generation = self._generation

        def arrive() -> None:
            if self._generation == generation:
                work()

        asyncio.get_running_loop().call_later(delay_s, arrive)

    async def _dispatch(self) -> None:
        """Pass received messages to the callbacks of their subscriptions, one at a time."""
        while True:
            await self._has_messages.wait()
            self._has_messages.clear()
            while self._received:
                await self._wait_until_running()
                # A disconnect during the pause has dropped the received messages.
                if not self._received:
                    break
                subscription, message = self._received.popleft()
                if subscription in self.subscriptions:
                    await subscription.callback(message)

    def _run(self, work: Awaitable[None]) -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


def build_message(subject: str, data: bytes, reply: str, headers: Headers | None) -> Msg:
    """Build a nats-py message that is not attached to a client."""
    return Msg(cast(Client, None), subject, reply, data, headers)
