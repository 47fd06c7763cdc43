"""What a target asks about ConfigMaps and Secrets, and what the source answers."""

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
TOGETHER: Final = 16  # objects in transfer, of 1 MiB each


class Wanted(msgspec.Struct, frozen=True, array_like=True):
    """An object that the delegate of ``proxy`` (a uid) uses. ``version``: the one that the target
    has, if any.
    """

    proxy: str
    namespace: str
    kind: str
    name: str
    version: str = ""


class State(IntEnum):
    """What the source answers about an object."""

    SAME = 0  # the target has the present version
    FOUND = 1  # here is its content
    MISSING = 2  # it does not exist, or stays in its cluster
    UNREADABLE = 3  # the source's agent may not read it
    LATER = 4  # the answer is full: ask again
    UNKNOWN = 5  # no proxy placed there names it, as far as the source has read the log


class Original(msgspec.Struct, frozen=True, array_like=True):
    """The answer about one object. ``text``: why it is not there."""

    state: State
    version: str = ""
    content: Json = {}
    text: str = ""


async def together(work: Callable[[T], Awaitable[R]], items: Iterable[T]) -> list[R]:
    """The results of ``work`` for each item, at most ``TOGETHER`` at the same time."""
    gate = asyncio.Semaphore(TOGETHER)

    async def one(item: T) -> R:
        async with gate:
            return await work(item)

    return await asyncio.gather(*map(one, items))


question: Final = msgspec.msgpack.Decoder(list[Wanted])
answer: Final = msgspec.msgpack.Decoder(list[Original])
encode: Final = msgspec.msgpack.Encoder().encode
