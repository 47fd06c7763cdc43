"""A recorder of every append and its acknowledgement by NATS.

An unrestricted client in the streams' account can subscribe to all subjects, including replies. So
the recorder is independent of mcs. It matches each message on a stream's subject with the
acknowledgement on that message's reply subject.

It misses messages while its own connection is down, so its list is incomplete. But every message on
the list must stay in the log, byte for byte (I6).
"""

import asyncio
import contextlib
import hashlib
import json

import nats

# These are the reply subjects for clients in the streams' account and in other accounts.
REPLIES = "_INBOX.>", "_R_.>"
_BATCH = "Nats-Batch-Id"


class AckRecorder:
    """A recorder of acknowledged appends, active between `begin` and `end`.

    `acknowledged` maps each (stream, sequence) to the digest of its message.
    """

    def __init__(self, url, tls=None):
        self.acknowledged = {}
        # These sequences were acknowledged for two different messages.
        self.doubly = []
        # Tests derive bad frames from these (subject, data) pairs of real observations.
        self.frames = []
        self._url = url
        self._tls = tls
        # Message digests and acknowledgements are keyed by batch id or reply subject. Either may
        # arrive first.
        self._messages = {}
        self._answers = {}
        self._echo = ""

    async def begin(self):
        self._client = await nats.connect(
            self._url.split(","),
            name="ack recorder",
            tls=self._tls,
            max_reconnect_attempts=-1,
            reconnect_time_wait=0.1,
            ping_interval=1,
            max_outstanding_pings=2,
            error_cb=_ignore,
        )
        for subject in "mcs.obs.>", "mcs.dec.>", *REPLIES:
            await self._client.subscribe(subject, cb=self._heard)
        await self.settle()

    async def settle(self):
        """Wait until everything that was sent before this call has been received.

        The `flush` of nats-py is not enough, because it overtakes data that is still buffered, such
        as subscriptions.
        """
        self._echo, self._echoed = self._client.new_inbox(), asyncio.Event()
        while not self._echoed.is_set():
            await self._client.publish(self._echo)
            # A timeout means that the connection broke.
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._echoed.wait(), 1)

    async def end(self):
        with contextlib.suppress(OSError):
            await self._client.close()

    async def _heard(self, message):
        if message.subject == self._echo:
            self._echoed.set()
            return
        if message.subject.startswith(("_INBOX.", "_R_.")):
            self._answered(message)
            return
        exchange = (message.headers or {}).get(_BATCH) or message.reply
        digests = self._messages.setdefault(exchange, [])
        digests.append(digest_of(message.subject, message.data))
        self._match(exchange)
        if message.subject.startswith("mcs.obs.c") and len(self.frames) < 200:
            self.frames.append((message.subject, message.data))

    def _answered(self, message):
        if not message.data.startswith(b"{") or b'"stream"' not in message.data:
            return
        answer = json.loads(message.data)
        if "error" in answer or "seq" not in answer:
            return
        exchange = answer.get("batch") or message.subject
        self._answers[exchange] = answer
        self._match(exchange)

    def _match(self, exchange):
        answer, digests = self._answers.get(exchange), self._messages.get(exchange, ())
        if not answer or len(digests) != answer.get("count", 1):
            # The rest of the exchange is still in flight, or was missed.
            return
        del self._answers[exchange], self._messages[exchange]
        for back, each in enumerate(reversed(digests)):
            place = answer["stream"], answer["seq"] - back
            if self.acknowledged.setdefault(place, each) != each:
                self.doubly.append(place)


def digest_of(subject, data):
    """Return the digest of a message's subject and data."""
    return hashlib.sha256(subject.encode() + b"\0" + data).hexdigest()


async def _ignore(_error):
    """Ignore errors of the connection, which breaks often here."""
