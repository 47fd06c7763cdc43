"""JetStream API calls for ephemeral pull consumers, and lookups of single messages."""

from __future__ import annotations

import asyncio
import uuid
from typing import Final, NamedTuple

import msgspec
from nats.aio.msg import Msg
from tenacity import retry, retry_if_exception_type, stop_after_attempt, wait_fixed

from mcs.adapters.nats.connection import NatsConnection, get_status_code
from mcs.adapters.nats.jetstream_api import (
    ConsumerResponse,
    call_jetstream_api,
    fetch_stream_info,
    get_last_message_from_replica,
    to_read_error,
)
from mcs.errors import NoResponders, Unavailable, Uncertain
from mcs.ports import StoredMessage, Stream

NS_PER_S: Final = 1_000_000_000
IDLE_LIMIT_NS: Final = 60 * NS_PER_S
"""The time after which NATS deletes an unused consumer of mcs."""
_MAX_CONSUMERS: Final = 50
"""The number of consumers to create while trying to get one on the stream leader.

With five replicas, one search in 70,000 fails.
"""


class DeliveryMetadata(NamedTuple):
    """The metadata that the server attaches to a message that it delivers to a consumer.

    Attributes:
        sequence: The sequence of the message in the stream.
        number: The sequence of the delivery within the consumer.
        time_ns: The time at which the message was stored, in Unix nanoseconds.
        pending: The number of matching messages that follow this one.
    """

    sequence: int
    number: int
    time_ns: int
    pending: int


def parse_delivery_metadata(message: Msg) -> DeliveryMetadata | None:
    """Parse the delivery metadata of a message, or return None for a status message."""
    # The metadata is encoded in the reply subject, which has this form:
    #   $JS.ACK.<stream>.<consumer>.<count>.<stream seq>.<consumer seq>.<time>.<pending>
    # A longer form has <domain>.<account> before the stream.
    parts = message.reply.split(".")
    if len(parts) < 9 or parts[1] != "ACK":
        return None
    offset = 5 if len(parts) == 9 else 7
    return DeliveryMetadata(*map(int, parts[offset : offset + 4]))


def generate_consumer_name() -> str:
    """Generate a random consumer name.

    The name must not be guessable, because any client that knows it can read from the consumer or
    delete it.
    """
    return f"mcs-{uuid.uuid4().hex}"


async def create_consumer(
    connection: NatsConnection, stream: Stream, name: str, *, start: int | None, subject: str
) -> str:
    """Create an ephemeral pull consumer.

    Args:
        connection: The connection to NATS.
        stream: The stream to read.
        name: The name of the consumer.
        start: The first sequence to deliver, or None to start at the last message.
        subject: The subject filter, or an empty string to read all messages.

    Returns:
        The name of the server that hosts the consumer.

    Raises:
        LogError: The consumer could not be created.
    """
    response = await request_consumer(connection, stream, name, start=start, subject=subject)
    if response.error is not None:
        raise to_read_error(response.error, stream)
    return response.cluster.leader


async def request_consumer(
    connection: NatsConnection, stream: Stream, name: str, *, start: int | None, subject: str
) -> ConsumerResponse:
    """Send the request of `create_consumer`, and return the response even if it is an error."""
    config: dict[str, object] = {
        "name": name,
        "ack_policy": "none",
        "deliver_policy": "last",
        "replay_policy": "instant",
        "mem_storage": True,
        "num_replicas": 1,
        "inactive_threshold": IDLE_LIMIT_NS,
    }
    if start is not None:
        config |= {"deliver_policy": "by_start_sequence", "opt_start_seq": start}
    endpoint = f"CONSUMER.CREATE.{stream}.{name}"
    if subject:
        config["filter_subject"] = subject
        endpoint = f"{endpoint}.{subject}"
    request = {"stream_name": stream, "config": config, "action": "create"}
    return await call_jetstream_api(connection, endpoint, ConsumerResponse, request)


async def delete_consumer(connection: NatsConnection, stream: Stream, name: str) -> None:
    """Request the deletion of a consumer, without waiting for the response.

    Raises:
        Unavailable: The client is not connected.
    """
    await connection.publish(f"$JS.API.CONSUMER.DELETE.{stream}.{name}", b"")


async def get_message_on_subject(
    connection: NatsConnection, stream: Stream, sequence: int, subject: str
) -> StoredMessage | None:
    """Return message number `sequence` of a stream if its subject matches, or else None.

    This works for members that lack permission to read the whole stream. A result of None is always
    confirmed by the stream leader.

    Raises:
        NoStream: The stream does not exist.
        Unavailable: No established leader of the stream responds.
    """
    # The requested message is usually the last message on its subject. Try that first, because NATS
    # can return a subject's last message without creating a consumer.
    last = await get_last_message_from_replica(connection, stream, subject)
    if last is not None and last.sequence == sequence:
        return last
    return await _find_message(connection, stream, subject, sequence)


async def get_last_message_on_subject(
    connection: NatsConnection, stream: Stream, subject: str
) -> StoredMessage | None:
    """Return the last message on a subject, or None if the subject has no messages.

    A message may come from a replica that lacks newer messages. A result of None is always
    confirmed by the stream leader.

    Raises:
        NoStream: The stream does not exist.
        Unavailable: No established leader of the stream responds.
    """
    last = await get_last_message_from_replica(connection, stream, subject)
    if last is not None or not (await fetch_stream_info(connection, stream)).cluster.replicas:
        return last
    return await _find_message(connection, stream, subject, None)


async def _find_message(
    connection: NatsConnection, stream: Stream, subject: str, sequence: int | None
) -> StoredMessage | None:
    """Read message `sequence`, or else the last one on `subject`, using temporary consumers.

    Any replica can prove that a message exists, but only the leader can prove that it does not.
    NATS puts a consumer on a random replica, so this creates consumers until one of them delivers
    the message or is on the leader.
    """
    for _ in range(_MAX_CONSUMERS):
        # A "not found" result is trusted only if it comes from the stream leader. Look up the
        # leader before reading, not after. A follower with outdated data could become the leader
        # between a read and a later lookup.
        info = await fetch_stream_info(connection, stream)
        if sequence is not None and not info.state.first_seq <= sequence <= info.state.last_seq:
            return None
        name = generate_consumer_name()
        server = await create_consumer(connection, stream, name, start=sequence, subject=subject)
        message = await _pull_one(connection, stream, name)
        await delete_consumer(connection, stream, name)
        delivery = parse_delivery_metadata(message)
        if delivery is not None and sequence in {None, delivery.sequence}:
            return StoredMessage(delivery.sequence, message.subject, delivery.time_ns, message.data)
        if delivery is None and (status := get_status_code(message)) != "404":
            raise Unavailable(
                f"cannot read from stream {stream}: the pull request ended with status {status}"
            )
        if info.is_leader(server):
            return None
    raise Unavailable(
        f"cannot read from the leader of stream {stream}: in {_MAX_CONSUMERS} attempts, NATS "
        "always created the consumer on another server"
    )


@retry(
    # In a NATS cluster, a new consumer takes a moment to become known to all servers. Until then, a
    # pull request can fail with `NoResponders`, so retry it.
    retry=retry_if_exception_type(NoResponders),
    wait=wait_fixed(0.1),
    stop=stop_after_attempt(21),
    reraise=True,
)
async def _pull_one(connection: NatsConnection, stream: Stream, name: str) -> Msg:
    """Return the next message of a new consumer, or a status message.

    This needs a dedicated inbox. A delivered message keeps the subject on which it was stored, so
    the shared inbox could not match it to its request.
    """
    replied: asyncio.Future[Msg | None] = asyncio.get_running_loop().create_future()

    async def receive(message: Msg) -> None:
        if not replied.done():
            replied.set_result(message)

    inbox = connection.client.new_inbox()
    endpoint = f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{name}"
    # Use `no_wait` instead of an expiry time. With an expiry, the pull request could time out on a
    # slow server even though the message exists.
    request = {"batch": 1, "no_wait": True}
    subscription = await connection.subscribe(inbox, receive)
    try:
        await connection.publish(endpoint, msgspec.json.encode(request), reply=inbox)
        return await connection.wait_for_reply(replied, endpoint)
    except Uncertain as error:
        raise Unavailable(str(error)) from error
    finally:
        await connection.unsubscribe(subscription)
