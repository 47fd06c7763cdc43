"""The part of the JetStream API that the NATS adapter uses, backed by a `MemoryBroker`.

It supports single appends, atomic batches (NATS ADR-50), stream info, purges, reads of single
messages, and pull consumers (NATS ADR-13). Consumers are lost when the server restarts. The byte
limit of a pull request is ignored.
"""

from __future__ import annotations

import base64
import json
from collections import Counter
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from mcs.adapters.nats.append_limits import get_stream_for_subject
from mcs.adapters.nats.jetstream_api import IDENTITY_KEY, MESSAGE_NOT_FOUND, STREAM_NOT_FOUND
from mcs.errors import AppendRejected, BadSubject
from mcs.events.subjects import matches
from mcs.ports import StoredMessage, Stream
from mcs.testing.event_log import MemoryBroker
from mcs.testing.stream import MemoryStream
from simulator.nats.consumer import MemoryConsumer

# The server module imports this module, so a runtime import would be circular.
if TYPE_CHECKING:
    from simulator.nats.server import MemoryNats

JsonResponse = dict[str, Any]

API_PREFIX: Final = "$JS.API."
CONSUMER_NOT_FOUND: Final = 10014
WRONG_LAST_SEQUENCE: Final = 10071
BATCH_INCOMPLETE: Final = 10176


class MemoryJetStream:
    """An in-memory JetStream, which serves `$JS.API` requests and stores published messages."""

    def __init__(self, broker: MemoryBroker, server: MemoryNats) -> None:
        self._broker, self._server = broker, server
        self.consumers: dict[str, MemoryConsumer] = {}
        self._batches: dict[str, tuple[list[tuple[str, bytes]], int | None]] = {}
        broker.observers.append(self)

    def handle(self, subject: str, data: bytes, reply: str, headers: Mapping[str, str]) -> bool:
        """Handle a message if it is an API request or an append, and return whether it was one."""
        if subject.startswith(API_PREFIX):
            response = self._handle_request(
                subject.removeprefix(API_PREFIX).split("."), data, reply
            )
        elif (stream := self._find_stream(subject)) is not None:
            response = self._append(stream, subject, data, headers)
        else:
            return False
        # None means that no response is due here. An empty response acknowledges a message of a
        # batch that is not committed yet.
        if response is not None and reply:
            self._server.send(reply, json.dumps(response).encode() if response else b"")
        return True

    def forget_consumers(self, name: Stream | None = None) -> None:
        """Delete the consumers of the stream `name`, or all consumers, as a server restart does."""
        for consumer in list(self.consumers.values()):
            if name is None or consumer.stream is name:
                consumer.end()

    # -- called by the broker ----------------------------------------------------------------------

    def stored(self, stream: Stream, message: StoredMessage) -> None:
        """Notify the consumers of a stream that a message was stored."""
        for consumer in list(self.consumers.values()):
            if consumer.stream is stream:
                consumer.stored(message)

    def trimmed(self, stream: Stream, first: int) -> None:  # noqa: ARG002 (required by the protocol)
        """Notify the consumers of a stream that its oldest messages were removed."""
        for consumer in self.consumers.values():
            if consumer.stream is stream:
                consumer.trimmed()

    def lost(self, stream: Stream, last: int) -> None:  # noqa: ARG002 (required by the protocol)
        """Delete the consumers of a stream that has lost its newest messages."""
        self.forget_consumers(stream)

    # -- appends -----------------------------------------------------------------------------------

    def _find_stream(self, subject: str) -> MemoryStream | None:
        try:
            return self._broker.streams.get(get_stream_for_subject(subject))
        except BadSubject:
            return None

    def _append(
        self, stream: MemoryStream, subject: str, data: bytes, headers: Mapping[str, str]
    ) -> JsonResponse:
        """Store a single message, or add it to an atomic batch that is stored on commit."""
        fence = headers.get("Nats-Expected-Last-Sequence")
        expected = None if fence is None else int(fence)
        batch = headers.get("Nats-Batch-Id")
        if batch is None:
            return self._store([(subject, data)], expected)
        number = int(headers["Nats-Batch-Sequence"])
        if number == 1:
            if expected not in (None, stream.last):
                return build_error(WRONG_LAST_SEQUENCE, f"wrong last sequence: {stream.last}")
            self._batches[batch] = [], expected
        messages, expected = self._batches.get(batch, ([], None))
        if number != len(messages) + 1:
            self._batches.pop(batch, None)
            return build_error(BATCH_INCOMPLETE, "batch incomplete")
        messages.append((subject, data))
        if "Nats-Batch-Commit" not in headers:
            return {}
        del self._batches[batch]
        return self._store(messages, expected)

    def _store(self, messages: list[tuple[str, bytes]], expected: int | None) -> JsonResponse:
        try:
            last = self._broker.store(messages, expected)
        except AppendRejected as rejection:
            return build_error(WRONG_LAST_SEQUENCE, f"wrong last sequence: {rejection.actual}")
        return {"stream": get_stream_for_subject(messages[0][0]), "seq": last}

    # -- requests ----------------------------------------------------------------------------------

    def _handle_request(self, api: list[str], data: bytes, reply: str) -> JsonResponse | None:
        request: dict[str, Any] = json.loads(data or b"{}")
        match api:
            case ["CONSUMER", "MSG", "NEXT", _, name]:
                if name in self.consumers:
                    self.consumers[name].pull(request, reply)
                return None
            case ["CONSUMER", "DELETE", _, name]:
                if name not in self.consumers:
                    return build_error(CONSUMER_NOT_FOUND, "consumer not found")
                self.consumers[name].end()
                return {"success": True}
            case ["DIRECT", "GET", name, *tokens]:
                self._send_last_message(Stream(name), ".".join(tokens), reply)
                return None
            case ["STREAM", "INFO", name] | ["STREAM", "MSG", "GET", name]:
                stream = self._broker.streams.get(Stream(name))
                if stream is None:
                    return build_error(STREAM_NOT_FOUND, "stream not found")
                return (
                    _describe_stream(stream, request)
                    if api[1] == "INFO"
                    else _get_message(stream, request)
                )
            case ["STREAM", "PURGE", name]:
                self._broker.trim(Stream(name), request["seq"])
                return {"success": True}
            case ["CONSUMER", "CREATE", name, consumer, *_]:
                return self._create_consumer(Stream(name), consumer, request["config"])
            case _:
                raise NotImplementedError(f"unsupported JetStream API request: {'.'.join(api)}")

    def _send_last_message(self, name: Stream, subject: str, reply: str) -> None:
        stream = self._broker.streams.get(name)
        message = None if stream is None else stream.last_on(subject)
        if message is None:
            headers = {"Status": "503" if stream is None else "404"}
        else:
            headers = {
                "Nats-Subject": message.subject,
                "Nats-Sequence": str(message.sequence),
                "Nats-Time-Stamp": _format_time(message),
            }
        self._server.send(reply, message.data if message else b"", headers=headers)

    def _create_consumer(self, name: Stream, consumer: str, config: dict[str, Any]) -> JsonResponse:
        stream = self._broker.streams.get(name)
        if stream is None:
            return build_error(STREAM_NOT_FOUND, "stream not found")

        # A repeated request must not reset the consumer that the first request created.
        if consumer in self.consumers:
            return {"name": consumer}

        def forget() -> None:
            self.consumers.pop(consumer, None)

        self.consumers[consumer] = MemoryConsumer(
            stream, consumer, config, server=self._server, forget=forget
        )
        return {"name": consumer}


def build_error(code: int, text: str) -> JsonResponse:
    """Build an error response with a code from `server/errors.json` in nats-server."""
    return {"error": {"code": 400, "err_code": code, "description": text}}


def _describe_stream(stream: MemoryStream, request: Mapping[str, Any]) -> JsonResponse:
    state: JsonResponse = {
        "messages": len(stream.messages) - stream.lacks,
        "first_seq": stream.first if stream.last else 0,
        "last_seq": stream.last,
    }
    if pattern := request.get("subjects_filter"):
        subjects = (message.subject for message in stream.messages)
        state["subjects"] = Counter(each for each in subjects if matches(pattern, each))
    return {"config": {"metadata": {IDENTITY_KEY: stream.identity}}, "state": state}


def _get_message(stream: MemoryStream, request: Mapping[str, Any]) -> JsonResponse:
    stored = stream.get(request["seq"])
    if stored is None:
        return build_error(MESSAGE_NOT_FOUND, "no message found")
    data = base64.b64encode(stored.data).decode()
    message = {
        "subject": stored.subject,
        "seq": stored.sequence,
        "time": _format_time(stored),
        "data": data,
    }
    return {"message": message}


def _format_time(message: StoredMessage) -> str:
    seconds, fraction = divmod(message.time_ns, 1_000_000_000)
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{fraction:09d}Z"
