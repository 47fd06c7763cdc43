"""The messages with which a target requests ConfigMaps and Secrets from a source.

Agents of different versions exchange these messages, so the topic, the order of fields and the enum
values must not change.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from enum import IntEnum
from typing import Final, TypeVar

import msgspec

from mcs.kubernetes.json_data import Json

T = TypeVar("T")
R = TypeVar("R")

TOPIC: Final = "dependency"
# The number of objects that are read or written concurrently. Each can be as large as 1 MiB.
MAX_CONCURRENT_OBJECTS: Final = 16


class CopyContentRequest(msgspec.Struct, frozen=True, array_like=True):
    """A target's request for one object that a delegate uses.

    Attributes:
        proxy: The uid of a proxy that references the object, which authorizes the request.
        version: The version that the target already has, or "" if it has none.
    """

    proxy: str
    namespace: str
    kind: str
    name: str
    version: str = ""


class CopyContentStatus(IntEnum):
    """The outcome of a request for one object.

    Attributes:
        SAME: The target already has the current version.
        FOUND: The response contains the object's content.
        MISSING: The object does not exist, or must not leave its cluster.
        UNREADABLE: The source's agent has no permission to read the object.
        LATER: The object could not be included this time and must be requested again.
        UNKNOWN: As far as the source has read the log, no proxy placed in the target references the
            object.
    """

    SAME = 0
    FOUND = 1
    MISSING = 2
    UNREADABLE = 3
    LATER = 4
    UNKNOWN = 5


class CopyContentResponse(msgspec.Struct, frozen=True, array_like=True):
    """A source's response for one requested object.

    Attributes:
        text: Why the object is missing or unreadable.
    """

    state: CopyContentStatus
    version: str = ""
    content: Json = {}
    text: str = ""


async def map_concurrently(work: Callable[[T], Awaitable[R]], items: Iterable[T]) -> list[R]:
    """Call `work` on all items with limited concurrency, and return the results in order."""
    semaphore = asyncio.Semaphore(MAX_CONCURRENT_OBJECTS)

    async def run_one(item: T) -> R:
        async with semaphore:
            return await work(item)

    return await asyncio.gather(*map(run_one, items))


request_decoder: Final = msgspec.msgpack.Decoder(list[CopyContentRequest])
response_decoder: Final = msgspec.msgpack.Decoder(list[CopyContentResponse])
encode: Final = msgspec.msgpack.Encoder().encode
