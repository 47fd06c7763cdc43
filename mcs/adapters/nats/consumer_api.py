"""JetStream's API for ephemeral pull consumers."""

from __future__ import annotations

import asyncio
import uuid
from typing import Final, NamedTuple

import msgspec
from nats.aio.msg import Msg
from tenacity import retry, retry_if_exception_type, stop_after_attempt, wait_fixed

from mcs.adapters.nats.connection import Connection, status_of
from mcs.adapters.nats.jetstream_api import (
    ConsumerResponse,
    call_api,
    last_on_replica,
    read_error,
    stream_info,
)
from mcs.errors import NoResponders, Unavailable, Uncertain
from mcs.ports import Stored, Stream

NS: Final = 1_000_000_000
_INACTIVE_S: Final = 60.0
_MAX_CONSUMERS: Final = 50
"""Consumers to create in search of the leader. With five replicas, 1 search in 70,000 fails."""


class Delivery(NamedTuple):
    """What the server notes of a message that it delivers: its sequence in the stream, its number
    for this consumer, its time, and how many matching messages wait after it.
    """

    sequence: int
    number: int
    time_ns: int
    pending: int


def delivery_of(message: Msg) -> Delivery | None:
    """What the server notes of ``message``; None if it is a status."""
    # $JS.ACK.<stream>.<consumer>.<count>.<stream seq>.<consumer seq>.<time>.<pending>, or
    # with <domain>.<account> before the stream.
    parts = message.reply.split(".")
    if len(parts) < 9 or parts[1] != "ACK":
        return None
    at = 5 if len(parts) == 9 else 7
    return Delivery(*map(int, parts[at : at + 4]))


def new_name() -> str:
    """A name for a consumer. It is random: who knows it can read and delete the consumer."""
    return f"mcs-{uuid.uuid4().hex}"


async def create_consumer(
    connection: Connection, stream: Stream, name: str, *, start: int | None, subject: str
) -> str:
    """Create a consumer that begins at sequence ``start``, or at the last message if that is None.
    Returns the server that has the consumer. Raises LogError.
    """
    config: dict[str, object] = {
        "name": name,
        "ack_policy": "none",
        "deliver_policy": "last",
        "replay_policy": "instant",
        "mem_storage": True,
        "num_replicas": 1,
        "inactive_threshold": int(_INACTIVE_S * NS),
    }
    if start is not None:
        config |= {"deliver_policy": "by_start_sequence", "opt_start_seq": start}
    endpoint = f"CONSUMER.CREATE.{stream}.{name}"
    if subject:
        config["filter_subject"] = subject
        endpoint = f"{endpoint}.{subject}"
    request = {"stream_name": stream, "config": config, "action": "create"}
    response = await call_api(connection, endpoint, ConsumerResponse, request)
    if response.error is not None:
        raise read_error(response.error, stream)
    return response.cluster.leader


async def delete_consumer(connection: Connection, stream: Stream, name: str) -> None:
    """Ask for a consumer's deletion. Raises Unavailable if not connected."""
    await connection.publish(f"$JS.API.CONSUMER.DELETE.{stream}.{name}", b"")


async def get_on_subject(
    connection: Connection, stream: Stream, sequence: int, subject: str
) -> Stored | None:
    """Return the message with this sequence if it is on ``subject``, or None.

    This is for members that may not read the whole stream. None is the answer of the leader.

    Raises:
        NoStream: The stream does not exist.
        Unavailable: The stream has no established leader that answers.
    """
    # The message is usually the last one on its subject, which needs no consumer.
    last = await last_on_replica(connection, stream, subject)
    if last is not None and last.sequence == sequence:
        return last
    return await _find_message(connection, stream, subject, sequence)


async def last_on_subject(connection: Connection, stream: Stream, subject: str) -> Stored | None:
    """Return the last message on ``subject``, or None.

    A message may come from a replica that lacks newer ones. None is the answer of the leader.

    Raises:
        NoStream: The stream does not exist.
        Unavailable: The stream has no established leader that answers.
    """
    last = await last_on_replica(connection, stream, subject)
    if last is not None or not (await stream_info(connection, stream)).cluster.replicas:
        return last
    return await _find_message(connection, stream, subject, None)


async def _find_message(
    connection: Connection, stream: Stream, subject: str, sequence: int | None
) -> Stored | None:
    """Read the message with a sequence, or the last message on ``subject``, through consumers.

    Any replica can prove that a message exists, but only the leader can prove that it does not.
    NATS puts a consumer on a random replica, so this creates consumers until one of them delivers
    the message or is on the leader.
    """
    for _ in range(_MAX_CONSUMERS):
        # The leader is identified before the read. A server that becomes the leader afterwards may
        # have received the message in between.
        info = await stream_info(connection, stream)
        if sequence is not None and not info.state.first_seq <= sequence <= info.state.last_seq:
            return None
        name = new_name()
        server = await create_consumer(connection, stream, name, start=sequence, subject=subject)
        message = await _pull_one(connection, stream, name)
        await delete_consumer(connection, stream, name)
        found = delivery_of(message)
        if found is not None and sequence in {None, found.sequence}:
            return Stored(found.sequence, message.subject, found.time_ns, message.data)
        if found is None and (status := status_of(message)) != "404":
            raise Unavailable(f"{stream}: a consumer ended with status {status}")
        if info.is_leader(server):
            return None
    raise Unavailable(f"{stream}: NATS put none of {_MAX_CONSUMERS} consumers on the leader")


@retry(
    retry=retry_if_exception_type(NoResponders),  # other servers learn of a consumer a little later
    wait=wait_fixed(0.1),
    stop=stop_after_attempt(21),
    reraise=True,
)
async def _pull_one(connection: Connection, stream: Stream, name: str) -> Msg:
    """The next message of a new consumer, or a status. It comes on an inbox of its own: it has the
    subject on which it was stored, which does not tell whose reply it is.
    """
    replied: asyncio.Future[Msg | None] = asyncio.get_running_loop().create_future()

    async def receive(message: Msg) -> None:
        if not replied.done():
            replied.set_result(message)

    inbox = connection.client.new_inbox()
    endpoint = f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{name}"
    # A request with an expiry could time out on a slow server that has the message.
    request = {"batch": 1, "no_wait": True}
    subscription = await connection.subscribe(inbox, receive)
    try:
        await connection.publish(endpoint, msgspec.json.encode(request), reply=inbox)
        return await connection.wait_for_reply(replied, endpoint)
    except Uncertain as error:
        raise Unavailable(str(error)) from error
    finally:
        await connection.unsubscribe(subscription)
