"""Decoding of API server responses into the structs of `mcs.kubernetes.kinds`.

A `msgspec.Raw` field points into the buffer that it was decoded from, so a single pod would keep
its whole page of 500 pods in memory. Raw fields are therefore copied after decoding.
"""

from __future__ import annotations

from functools import reduce
from typing import Any, Final, Generic, TypeVar, cast

import msgspec
from msgspec.structs import fields, force_setattr

from mcs.adapters.kubernetes.errors import ApiStatus
from mcs.errors import ClusterError
from mcs.kubernetes.kinds import NOTHING, Kind, Object, Pod
from mcs.kubernetes.pods.pod_decoding import attach_raw_fields, needs_raw_fields
from mcs.ports import WatchEvent, WatchEventType

T = TypeVar("T", bound=Object)
V = TypeVar("V")


class _ListMeta(msgspec.Struct, rename="camel"):
    resource_version: str = ""
    continue_: str = msgspec.field(name="continue", default="")


class ListPage(msgspec.Struct, Generic[T]):
    """One page of a list response."""

    metadata: _ListMeta
    items: list[T] | None = None


class _Event(msgspec.Struct, Generic[T]):
    type: WatchEventType
    object: T


class _RawEvent(msgspec.Struct):
    """A watch event without a regular object: a bookmark or an error."""

    type: str
    object: msgspec.Raw


class _RawPage(msgspec.Struct):
    """One page of a list response, with each object left as raw JSON."""

    items: list[msgspec.Raw]


_object_decoder: Final = msgspec.json.Decoder(Object)
_raw_event_decoder: Final = msgspec.json.Decoder(_RawEvent)
_raw_page_decoder: Final = msgspec.json.Decoder(_RawPage)
_status_decoder: Final = msgspec.json.Decoder(ApiStatus)


class KindDecoder(Generic[T]):
    """A decoder for the objects, list pages and watch events of one Kubernetes kind.

    Its methods raise `ClusterError` for data that does not match the kind's struct. Such an error
    suggests that the struct does not follow the Kubernetes API types.
    """

    def __init__(self, type: type[T]) -> None:
        self._type = type
        self._object: msgspec.json.Decoder[T] = msgspec.json.Decoder(type)
        self._page: msgspec.json.Decoder[ListPage[T]] = msgspec.json.Decoder(ListPage[type])  # type: ignore[valid-type] # the type is known only at run time
        self._event: msgspec.json.Decoder[_Event[T]] = msgspec.json.Decoder(_Event[type])  # type: ignore[valid-type] # as above
        self._raw_fields = _find_raw_fields(type)

    def decode_object(self, data: bytes) -> T:
        """Decode a single object."""
        item: Any = self._copy_raw_fields(_decode(self._object, data))
        if self._type is Pod:
            item = attach_raw_fields(item, data)
        return cast(T, item)

    def decode_page(self, data: bytes) -> ListPage[T]:
        """Decode one page of a list response."""
        page = _decode(self._page, data)
        for item in page.items or ():
            self._copy_raw_fields(item)
        if self._type is Pod:
            page.items = _with_origins(page.items or [], data)
        return page

    def decode_event(self, line: bytes | bytearray) -> WatchEvent[T] | ApiStatus:
        """Decode one line of a watch into an event, or into a status if it reports an error."""
        try:
            event = self._event.decode(line)
        except msgspec.ValidationError as error:
            # Decoding fails for bookmark and error events, because they do not contain an object of
            # the watched kind. Decode the line again to check for these two event types. They are
            # rare, so the extra work is negligible.
            raw_event = _decode(_raw_event_decoder, line)
            if raw_event.type == WatchEventType.BOOKMARK:
                bookmark = _decode(_object_decoder, raw_event.object)
                return WatchEvent(WatchEventType.BOOKMARK, self._type(metadata=bookmark.metadata))
            if raw_event.type == "ERROR":
                return _decode(_status_decoder, raw_event.object)
            raise _to_cluster_error(error) from error
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise _to_cluster_error(error) from error
        item: Any = self._copy_raw_fields(event.object)
        if self._type is Pod and needs_raw_fields(item):
            item = attach_raw_fields(item, _decode(_raw_event_decoder, line).object)
        return WatchEvent(event.type, item)

    def _copy_raw_fields(self, item: T) -> T:
        """Copy an object's `msgspec.Raw` fields, which would keep the whole response in memory."""
        for path, name in self._raw_fields:
            holder = reduce(getattr, path, item)
            raw: msgspec.Raw = getattr(holder, name)
            if raw is not NOTHING:
                force_setattr(holder, name, raw.copy())
        return item


def _with_origins(items: list[Any], data: bytes) -> list[Any]:
    if not any(map(needs_raw_fields, items)):
        return items
    return list(map(attach_raw_fields, items, _decode(_raw_page_decoder, data).items))


def get_decoder(kind: Kind[T]) -> KindDecoder[T]:
    """Return the cached decoder for a Kubernetes kind."""
    kind_decoder: KindDecoder[T] | None = _decoders.get(kind.type)
    if kind_decoder is None:
        kind_decoder = _decoders[kind.type] = KindDecoder(kind.type)
    return kind_decoder


_decoders: dict[type, KindDecoder[Any]] = {}


def _decode(decoder: msgspec.json.Decoder[V], data: bytes | bytearray | msgspec.Raw) -> V:
    try:
        return decoder.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise _to_cluster_error(error) from error


def _to_cluster_error(error: Exception) -> ClusterError:
    return ClusterError(f"unreadable response from the API server: {error}", reason="Unreadable")


def _find_raw_fields(type: Any, path: tuple[str, ...] = ()) -> list[tuple[tuple[str, ...], str]]:
    """Return the attribute path and the name of every `msgspec.Raw` field in a struct type."""
    paths: list[tuple[tuple[str, ...], str]] = []
    for field in fields(type):
        if field.type is msgspec.Raw:
            paths.append((path, field.name))
        elif isinstance(field.type, msgspec.StructMeta):
            paths += _find_raw_fields(field.type, (*path, field.name))
    return paths
