"""A malicious member of the federation, which sends anything that its NATS permissions allow.

On its own subjects, it writes false reports about other clusters' pods, random events, corrupted
and repeated frames, and frames with wrong numbers. It also sends malformed requests and responses.
None of this may cause a pod of another cluster to be lost, delayed or run twice.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from random import Random
from typing import Any, Final, get_args

import msgspec

from mcs.errors import LogError
from mcs.events import subjects
from mcs.events.frames import digest
from mcs.events.observations import DelegateGone, DelegateObserved, DelegateRejected, Observation
from mcs.ports import Stream
from mcs.testing.event_log import MemoryBroker

NAME: Final = "x1"
TOPICS: Final = ("resync", "results", "dependency", "evict", "manifests", "alive", "new")
_CHANNELS: Final = (subjects.CAPACITY, subjects.PROXY, subjects.CLUSTER)
_DELEGATE_EVENTS: Final = (DelegateObserved, DelegateGone, DelegateRejected)
_NUMBERS: Final = (0, 1, -1, 7, 100, 2**31, 2**53, 2**63 - 1, 2**63, 2**64, 10**40)
_TEXTS: Final = (
    *("", "a", "n1", "default", "work", "a..b", "../../x", "a/b", "*", "_", "é", "x" * 5000),
    *("\x1b[2J\x1b]0;owned\x07", "\u202e", "\x00", "2026-01-01T00:00:00Z", "cpu", "{}"),
)

# Without this cache, inspecting the event types takes half of the time of a run.
_type_info = cache(msgspec.inspect.type_info)


class HostileMember:
    """A malicious source cluster named `x1`, which writes directly to the in-memory broker.

    `clusters` contains the names of the other members of the federation.
    """

    def __init__(self, broker: MemoryBroker, clusters: list[str], random: Random) -> None:
        self._broker, self._clusters, self._random = broker, clusters, random
        self._channels = (*_CHANNELS, *map(subjects.delegate_channel, (*clusters, NAME)))
        self._connection = broker.connect()
        self._epoch = 0
        # This holds the number and the digest of the last frame on each channel.
        self._last_frames: dict[str, tuple[int, str]] = {}
        # These channels have no gap in their frame numbers, so the scheduler accepts their frames.
        self._accepted: set[str] = set()
        self._ids = itertools.count()
        self._uids: list[str] = []
        # This many messages have already been searched for the UIDs of proxies.
        self._searched = 0
        self._tasks: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        """Join the federation, and send harmful messages until cancelled."""
        for topic in TOPICS:
            await self._connection.answer(
                subjects.build_request_subject(NAME, "*", topic), self._respond
            )
        actions: list[Callable[[], None]] = [
            *(
                self._send_false_report,
                self._send_false_report,
                self._send_false_report,
                self._send_random_events,
                self._send_random_events,
                self._send_random_events,
            ),
            *(
                self._send_copied_frame,
                self._send_corrupted_frame,
                self._send_malformed_request,
                self._resync,
                self._join,
            ),
        ]
        try:
            self._join()
            while True:
                for _ in range(self._random.choice((1, 1, 3, 10))):
                    self._random.choice(actions)()
                await asyncio.sleep(self._random.choice((0.05, 0.5, 1.5)))
        finally:
            self._connection.cut()
            for task in self._tasks:
                task.cancel()

    def _join(self) -> None:
        join = {
            "type": "cluster.joined",
            "id": f"{NAME}-{next(self._ids)}",
            "uid": self._random.choice((NAME, NAME, NAME, "another")),
            "roles": ["source"],
        }
        self._last_frames.clear()
        self._accepted = {subjects.CLUSTER}
        self._epoch = self._write(subjects.CLUSTER, [join], epoch=0)

    def _resync(self) -> None:
        channel = self._random.choice(self._channels)
        started = self._write(channel, [{"type": "resync.started"}])
        self._write(
            channel, [self._generate_event(), {"type": "resync.completed", "started": started}]
        )

    def _send_false_report(self) -> None:
        """Report a false delegate status for a placement that belongs to another cluster."""
        event_type = _type_info(self._random.choice(_DELEGATE_EVENTS))
        event = self._generate_value(event_type)
        if victims := self._find_victims():
            event["placement"] = f"{self._random.choice(victims)}.{self._random.choice((1, 1, 2))}"
        channel = subjects.delegate_channel(self._random.choice(self._clusters))
        self._write(channel, [event])

    def _send_random_events(self) -> None:
        """Append a frame of random events, sometimes with a wrong epoch or number."""
        self._write(
            self._random.choice(self._channels),
            [self._generate_event() for _ in range(3)],
            wrong=True,
        )

    def _send_copied_frame(self) -> None:
        """Copy a real message from the log to one of this member's subjects."""
        stored = self._random.choice(self._broker.streams[Stream.OBSERVATIONS].messages)
        self._store(self._random.choice(self._channels), stored.data)

    def _send_corrupted_frame(self) -> None:
        """Copy a real message, put this member's name into it, and corrupt up to three bytes."""
        stored = self._random.choice(self._broker.streams[Stream.OBSERVATIONS].messages)
        cluster = stored.subject.split(".")[2]
        data = bytearray(stored.data.replace(f'"{cluster}"'.encode(), f'"{NAME}"'.encode()))
        for _ in range(self._random.choice((0, 1, 3))):
            if data:
                data[self._random.randrange(len(data))] = self._random.randrange(256)
        self._store(self._random.choice(self._channels), bytes(data))

    def _send_malformed_request(self) -> None:
        """Send a malformed request to an agent or to the scheduler."""
        recipient = self._random.choice((*self._clusters, "_scheduler"))
        subject = subjects.build_request_subject(recipient, NAME, self._random.choice(TOPICS))
        task = asyncio.create_task(self._request(subject, self._generate_garbage()))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _request(self, subject: str, data: bytes) -> None:
        with suppress(LogError):
            await self._connection.ask(subject, data)

    async def _respond(self, _subject: str, _data: bytes) -> bytes:
        await asyncio.sleep(self._random.choice((0.0, 0.1, 5.0)))
        return self._generate_garbage()

    def _generate_garbage(self) -> bytes:
        random = self._random
        parts = (b"", b"\xff" * 100, b"proxy", b"{}", msgspec.msgpack.encode([1, b"x" * 100]))
        numbers = msgspec.msgpack.encode([str(next(self._ids)), random.randrange(100), b"question"])
        return random.choice((*parts, numbers, random.randbytes(50)))

    def _write(
        self,
        channel: str,
        events: list[dict[str, Any]],
        *,
        epoch: int | None = None,
        wrong: bool = False,
    ) -> int:
        """Append a frame of events to a channel, and return its sequence number.

        Args:
            channel: The channel to write to.
            events: The events, as JSON objects.
            epoch: The epoch of the frame. By default, the epoch of the last join.
            wrong: Whether the frame sometimes gets an invalid epoch or number.
        """
        number, previous = self._last_frames.get(channel, (-1, ""))
        # A new or broken channel must start with a resync, or the scheduler ignores the frame.
        if channel not in self._accepted and epoch is None:
            events = [{"type": "resync.started"}, *events]
            self._accepted.add(channel)
        frame = {
            "schema": 1,
            "cluster": NAME,
            "channel": channel,
            "epoch": self._epoch if epoch is None else epoch,
            "number": number + 1,
            "previous": previous,
            "events": events,
        }
        if wrong and self._random.random() < 0.3:
            frame[self._random.choice(("epoch", "number"))] = self._random.choice(_NUMBERS)
            self._accepted.discard(channel)
        data = msgspec.json.encode(frame)
        self._last_frames[channel] = number + 1, digest(subjects.observation(NAME, channel), data)
        return self._store(channel, data)

    def _store(self, channel: str, data: bytes) -> int:
        return self._broker.store([(subjects.observation(NAME, channel), data)])

    def _find_victims(self) -> list[str]:
        """Return the UIDs of other clusters' proxies, which a former target could know."""
        messages = self._broker.streams[Stream.OBSERVATIONS].messages
        for stored in messages[self._searched :]:
            if stored.subject in {f"mcs.obs.{each}.proxy" for each in self._clusters}:
                events = msgspec.json.decode(stored.data)["events"]
                self._uids += [each["uid"] for each in events if each["type"] == "proxy.observed"]
        self._searched = len(messages)
        return self._uids

    def _generate_event(self) -> dict[str, Any]:
        kind = self._random.choice(get_args(Observation))
        event: dict[str, Any] = self._generate_value(_type_info(kind))
        if event["type"] == "cluster.joined":
            # Never join as a target, because mcs cannot protect a pod from the cluster that runs
            # it.
            event["roles"] = ["source"]
        elif event["type"].startswith("proxy.") and (victims := self._find_victims()):
            event["uid"] = self._random.choice((event["uid"], self._random.choice(victims)))
        return event

    def _generate_value(self, kind: Any) -> Any:  # noqa: PLR0911 (one return for each type)
        """Generate a random JSON value for a type that `msgspec.inspect` describes."""
        random = self._random
        match kind:
            case msgspec.inspect.IntType() | msgspec.inspect.FloatType():
                return random.choice(_NUMBERS[:5] if random.random() < 0.8 else _NUMBERS[:8])
            case msgspec.inspect.BoolType():
                return random.random() < 0.5
            case msgspec.inspect.EnumType():
                return random.choice(list(kind.cls)).value
            case msgspec.inspect.VarTupleType() | msgspec.inspect.ListType():
                return [
                    self._generate_value(kind.item_type) for _ in range(random.choice((0, 1, 3)))
                ]
            case msgspec.inspect.DictType():
                return {
                    random.choice(_TEXTS): self._generate_value(kind.value_type) for _ in range(2)
                }
            case msgspec.inspect.UnionType():
                return self._generate_value(random.choice(kind.types))
            case msgspec.inspect.StructType():
                fields = {each.encode_name: self._generate_value(each.type) for each in kind.fields}
                return fields | ({kind.tag_field: kind.tag} if kind.tag_field else {})
            case msgspec.inspect.NoneType():
                return None
            case _:
                return random.choice(_TEXTS)
