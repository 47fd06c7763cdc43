"""Connections that delay and record a process's requests, and fail once it is killed.

Because requests take time, causes are always recorded before their effects.
"""

import asyncio
from contextlib import asynccontextmanager

import msgspec

from mcs.errors import AppendRejected, ClusterError, Unavailable, Uncertain
from mcs.events import codec, subjects
from mcs.events.frames import digest
from mcs.kubernetes.kinds import PODS
from mcs.ports import Stream
from mcs.testing.event_log import AppendOutcome
from mcs.testing.interception import CallInterceptor
from tests.scenarios.descriptions import write_text

API_S = 0.004
LOG_S = 0.001


class Instance:
    """One run of a process. After `kill`, its clean-up has no effect."""

    def __init__(self, name, record):
        self.name, self.record = name, record
        self.dead = False
        # This hook is called after a pod was created, before the response.
        self.at_create = None
        # This fault is (text in the frame, outcome of the append, whether the process dies).
        self.at_append = None
        # These connections are closed when the process is killed.
        self.connections = ()

    def kill(self):
        self.dead = True
        for connection in self.connections:
            connection.disconnect()

    def check(self):
        if self.dead:
            asyncio.current_task().cancel()
            raise asyncio.CancelledError


class LogConnection:
    """`EventLog` and `Requests` over a connection of its own."""

    def __init__(self, broker, instance):
        self.connection = broker.connect()
        self._instance = instance
        # The next frame of this channel is made unreadable.
        self._garbled = None
        # These are the tags of unknown events to add, by channel.
        self._adds = {}
        # These are the digests of changed frames, by channel.
        self._digests = {}
        # These are the original bytes of changed observations, by sequence.
        self._written = {}

    def garble(self, channel):
        """Make the next frame of a channel unreadable."""
        self._garbled = channel

    def add(self, channel, tag):
        """Add an unknown event to the next frame of a channel, as a newer agent might."""
        self._adds[channel] = tag

    def disconnect(self):
        connection = self.connection
        connection.closed = True
        connection.cut()
        connection.answering.clear()
        if connection in connection.broker.connections:
            connection.broker.connections.remove(connection)

    async def append(self, messages, *, expected_last=None):
        self._instance.check()
        await asyncio.sleep(LOG_S)
        self._instance.check()
        written = messages
        messages = [(subject, self._changed(subject, data)) for subject, data in messages]
        fault = self._fault(messages)
        self.connection.fate = lambda _: fault[1] if fault else AppendOutcome.DELIVERED
        try:
            last = await self.connection.append(messages, expected_last=expected_last)
            if messages != list(written):
                self._written[last] = written[-1][1]
            return last
        except AppendRejected:
            self._instance.record("!", self._instance.name, "its append is refused")
            raise
        except (Uncertain, Unavailable):
            if fault:
                self._instance.record("!", self._instance.name, "gets no answer to its append")
                if fault[2]:
                    self._instance.kill()
            raise
        finally:
            self._instance.check()

    async def get(self, stream, sequence, subject=""):
        self._instance.check()
        found = await self.connection.get(stream, sequence, subject)
        if stream is Stream.OBSERVATIONS and sequence in self._written:
            return msgspec.structs.replace(found, data=self._written[sequence])
        return found

    async def ask(self, subject, data=b"", *, timeout_s=2.0):
        self._instance.check()
        _, _, asked, asker, what = subject.split(".")
        # All other requests are encrypted.
        plain = what == "resync"
        about = f"{asker} asks for {what}{f' of {data.decode()}' if plain else ''}"
        try:
            answer = await self.connection.ask(subject, data, timeout_s=timeout_s)
        except Unavailable as error:
            self._instance.record("ask", asked, f"{about}: {error}")
            raise
        self._instance.record("ask", asked, f"{about}: {answer.decode()}" if plain else about)
        return answer

    def __getattr__(self, name):
        self._instance.check()
        return getattr(self.connection, name)

    def _fault(self, messages):
        fault = self._instance.at_append
        if fault and any(fault[0].encode() in data for _, data in messages):
            self._instance.at_append = None
            return fault
        return None

    def _changed(self, subject, data):
        if not subject.startswith("mcs.obs."):
            return data
        _, channel = subjects.parse_observation(subject)
        if channel == self._garbled:
            self._garbled = None
            return b"{" + data
        if channel not in self._adds and channel not in self._digests:
            return data
        frame = msgspec.json.decode(data)
        frame["previous"] = self._digests.get(channel, frame["previous"])
        if tag := self._adds.pop(channel, ""):
            frame["events"].append({"type": tag})
        data = msgspec.json.encode(frame)
        codec.decode_observation(subject, data)
        self._digests[channel] = digest(subject, data)
        return data


class ClusterConnection(CallInterceptor):
    """A `ports.Cluster` that records its writes."""

    def __init__(self, cluster, instance):
        super().__init__(cluster)
        self._cluster, self._instance = cluster, instance

    async def intercept(self, call):
        if call.method not in {"create", "patch", "delete"}:
            async with self._request():
                return await call.proceed()
        done = await self._write(call, _description(call))
        creates_pod = call.method == "create" and call.arguments[0] is PODS
        if creates_pod and not call.options.get("subresource") and self._instance.at_create:
            self._instance.kill()
            self._instance.at_create()
            self._instance.check()
        return done

    async def _write(self, call, text):
        try:
            async with self._request():
                done = await call.proceed()
        except ClusterError as error:
            if text:
                self._instance.record("api", self._cluster.name, f"{text} ✗ {error}")
            raise
        if text:
            self._instance.record("api", self._cluster.name, text)
        return done

    @asynccontextmanager
    async def _request(self):
        self._instance.check()
        await asyncio.sleep(API_S)
        self._instance.check()
        yield
        self._instance.check()

    @asynccontextmanager
    async def watch(self, kind, **since):
        async with self._request(), self._cluster.watch(kind, **since) as events:
            yield self._while_alive(events)

    async def _while_alive(self, events):
        async for event in events:
            self._instance.check()
            yield event


def _description(call):
    """Describe a write to the API server in a few words."""
    (kind, *rest), options = call.arguments, call.options
    namespace, subresource = options.get("namespace", ""), options.get("subresource", "")
    match call.method:
        case "create":
            (body,) = rest
            name = options.get("name") or body["metadata"]["name"]
            verb = "bind" if subresource == "binding" else "create"
            return write_text(verb, kind, namespace, name, "", body)
        case "patch":
            name, body = rest
            return write_text("patch", kind, namespace, name, subresource, body)
        case _:
            (name,) = rest
            as_read = bool(options.get("resource_version"))
            body = {"grace_s": options.get("grace_s"), "as_read": as_read}
            return write_text("delete", kind, namespace, name, "", body)
