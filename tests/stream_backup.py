"""Backs up and restores a stream as `nats backup stream` does, by JetStream's own API."""

import asyncio
import json


async def asked(connection, subject, question=b""):
    """Send a request to the JetStream API, assert its success, and return the response."""
    answer = json.loads((await connection.request(subject, question, timeout=20)).data)
    assert "error" not in answer, answer
    return answer


async def back_up(connection, stream):
    """Return the stream's description, and its data in chunks."""
    inbox, chunks, ended = connection.new_inbox(), [], asyncio.Event()

    async def take(message):
        if not message.data:
            ended.set()
            return
        chunks.append(message.data)
        if message.reply:
            await connection.publish(message.reply)

    subscription = await connection.subscribe(inbox, cb=take)
    question = json.dumps({"deliver_subject": inbox, "no_consumers": True}).encode()
    described = await asked(connection, f"$JS.API.STREAM.SNAPSHOT.{stream}", question)
    async with asyncio.timeout(60):
        await ended.wait()
    await subscription.unsubscribe()
    return {key: described[key] for key in ("config", "state")}, chunks


async def restore(connection, stream, backup):
    """Create the stream as it was."""
    described, chunks = backup
    subject = f"$JS.API.STREAM.RESTORE.{stream}"
    begun = await asked(connection, subject, json.dumps(described).encode())
    for chunk in chunks:
        await connection.request(begun["deliver_subject"], chunk, timeout=20)
    await asked(connection, begun["deliver_subject"])
