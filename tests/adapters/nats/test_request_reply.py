"""Tests on a real NATS server that a stopped responder releases its handler."""

import asyncio
import contextlib
import gc
import weakref

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.errors import Unavailable
from mcs.events import subjects
from mcs.testing.nats_server import embedded_server
from tools.polling import eventually
from tools.process.free_ports import reserve_port

pytestmark = pytest.mark.live

SUBJECT = subjects.build_request_subject("c1", "c2", "topic")


class Term:
    """A stand-in for the state of a leader term, which its request handlers keep alive."""

    async def reply(self, _subject, data):
        return data


@contextlib.asynccontextmanager
async def connected(folder):
    async with embedded_server(folder, port=reserve_port().port) as server:
        log = await connect(server.url)
        try:
            yield server, log
        finally:
            await log.close()


async def wait_until_collected(terms):
    def is_collected():
        gc.collect()
        return not terms

    await eventually(is_collected, what="all terms are garbage collected", timeout_s=10)


async def test_the_request_handler_of_a_stopped_nats_responder_is_garbage_collected(tmp_path):
    terms = weakref.WeakSet()

    async def serve_one_term(log):
        terms.add(term := Term())
        stop = await log.answer(SUBJECT, term.reply)
        assert await log.ask(SUBJECT, b"hello", timeout_s=30) == b"hello"
        await stop()

    async with connected(tmp_path) as (_, log):
        for _ in range(10):
            await serve_one_term(log)

        await wait_until_collected(terms)


@pytest.mark.parametrize("ending", ["timeout", "cancellation"])
async def test_a_responder_that_fails_to_start_is_unsubscribed(tmp_path, ending):
    terms = weakref.WeakSet()

    async def fail_to_start(log):
        terms.add(term := Term())
        log.connection.request_timeout_s = 0.1 if ending == "timeout" else 60
        with pytest.raises(Unavailable if ending == "timeout" else TimeoutError):
            async with asyncio.timeout(60 if ending == "timeout" else 0.1):
                await log.answer(SUBJECT, term.reply)

    async with connected(tmp_path) as (server, log):
        server.pause()
        try:
            await fail_to_start(log)
        finally:
            server.resume()

        await wait_until_collected(terms)
