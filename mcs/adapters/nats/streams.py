"""Creation, validation and correction of the streams and the object store that mcs needs.

Differences from the required configuration are returned as data. A difference is *safe* if
correcting it loses no data. Only safe differences are corrected, and only on request. Nothing is
ever deleted. A stream that an earlier version created is upgraded without a request, but mcs also
works with a stream that is not upgraded.

An update sends back the entire existing configuration with the corrected fields, because JetStream
resets omitted fields.
"""

from __future__ import annotations

import re
import uuid
from typing import Final, cast

import msgspec

from mcs.adapters.nats.append_limits import MAX_PAYLOAD
from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.nats.idle_consumers import DURABLE_IDLE_LIMIT_NS
from mcs.adapters.nats.jetstream_api import (
    IDENTITY_KEY,
    NOT_ENABLED_CODES,
    STREAM_NOT_FOUND,
    ApiError,
    ApiResponse,
    call_jetstream_api,
)
from mcs.adapters.nats.object_store import BUCKET, CHUNK_PREFIX, METADATA_PREFIX
from mcs.adapters.nats.object_store import STREAM as SNAPSHOTS
from mcs.errors import BadSettings, NoResponders, Unavailable
from mcs.events.subjects import DECISIONS, OBSERVATIONS, STORED_DECISIONS
from mcs.ports import Stream

MIN_SERVER: Final = (2, 12)
_CONSUMERS: Final = "consumer_limits"
_METADATA_IDENTITY: Final = f"metadata.{IDENTITY_KEY}"
_NAME_IN_USE: Final = 10058
# This is the smallest deduplication window that JetStream allows. mcs sets no message IDs, so it
# does not need deduplication.
_DUPLICATE_WINDOW_NS: Final = 100_000_000

Config = dict[str, object]

_COMMON_CONFIG: Final[Config] = {
    "storage": "file",
    "retention": "limits",
    "discard": "new",
    # Do not limit the size of the streams, because each NATS server would reserve storage for the
    # full limit. The scheduler keeps the streams small by trimming the log and deleting old
    # snapshots.
    "max_msgs": -1,
    "max_bytes": -1,
    "max_age": 0,
    "max_msgs_per_subject": -1,
    "sealed": False,
    "no_ack": False,
    "deny_purge": False,
    "allow_direct": True,
}
_LOG_CONFIG: Final = _COMMON_CONFIG | {
    "max_msg_size": MAX_PAYLOAD,
    "duplicate_window": _DUPLICATE_WINDOW_NS,
    "deny_delete": True,
    "allow_rollup_hdrs": False,
    "allow_msg_ttl": False,
}
_SNAPSHOTS_CONFIG: Final = _COMMON_CONFIG | {
    "max_msg_size": -1,
    "deny_delete": False,
    # A NATS object store uses the rollup header to replace an object's previous metadata message.
    "allow_rollup_hdrs": True,
    "subjects": [CHUNK_PREFIX + ">", METADATA_PREFIX + ">"],
}
_CONSUMER_LIMITS: Final = {"inactive_threshold": DURABLE_IDLE_LIMIT_NS}
"""Limits that make the server delete idle consumers, even durable ones.

A stream without any limits still counts as correct. It gets them when corrections are requested.
"""
_OLD_CONSUMER_LIMITS: Final = {"inactive_threshold": 3600 * 1_000_000_000}
_REPUBLISH: Final = {"src": DECISIONS, "dest": STORED_DECISIONS}
"""The setting that makes NATS publish a copy of each decision once the decision is stored."""
_UNSAFE_FIELDS: Final = {"storage", "retention", "sealed", "allow_msg_ttl"}
"""The fields that cannot be corrected in place, or whose correction could lose data."""


class ConfigDifference(msgspec.Struct, frozen=True, kw_only=True):
    """A field of a JetStream stream's configuration that differs from what mcs needs.

    Attributes:
        field: The name of the field.
        wanted: The value that mcs needs.
        found: The current value.
        safe: Whether the field can be corrected without losing data. An operator must resolve
            unsafe differences.
        applied: Whether the field was corrected.
    """

    field: str
    wanted: object
    found: object
    safe: bool
    applied: bool = False


class StreamSetupResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of creating or validating one JetStream stream.

    Attributes:
        stream: The name of the stream, or the name of the bucket for the object store.
        identity: The random ID of the stream.
        created: Whether the stream had to be created.
        differences: How the configuration of an existing stream differed from the required one.
    """

    stream: str
    identity: str
    created: bool = False
    differences: tuple[ConfigDifference, ...] = ()

    @property
    def has_required_config(self) -> bool:
        """Whether the stream's configuration now matches what mcs requires."""
        return all(difference.applied for difference in self.differences)


class JetStreamSetupReport(msgspec.Struct, frozen=True, kw_only=True):
    """The result of creating or validating both log streams and the snapshot store."""

    server_version: str
    streams: tuple[StreamSetupResult, ...]
    snapshots: StreamSetupResult

    @property
    def has_required_config(self) -> bool:
        """Whether the configurations of all streams now match what mcs requires."""
        return all(stream.has_required_config for stream in (*self.streams, self.snapshots))


class _ConfigResponse(ApiResponse, frozen=True):
    """A response with the entire configuration of a stream, including fields unknown to mcs."""

    config: Config = {}


async def create_or_validate_streams(
    log: JetStream, *, replicas: int | None = None, change: bool = False
) -> JetStreamSetupReport:
    """Create OBSERVATIONS, DECISIONS and the snapshot store, or validate them if they exist.

    Args:
        log: The connection to NATS.
        replicas: The number of replicas that each stream should have. By default, an existing
            stream keeps its number, and a new stream gets one replica.
        change: Whether to correct the safe differences of existing streams.

    Raises:
        BadSettings: The server is too old, has JetStream disabled, or cannot host that many
            replicas.
        Unavailable: The server did not respond.
    """
    connection = log.connection
    version = await check_nats_server_support(connection)
    *streams, snapshots = [
        await _apply(connection, stream, replicas, change=change) for stream in (*Stream, SNAPSHOTS)
    ]
    return JetStreamSetupReport(
        server_version=version,
        streams=tuple(streams),
        snapshots=msgspec.structs.replace(snapshots, stream=BUCKET),
    )


async def compare_stream_configs(log: JetStream) -> dict[str, tuple[ConfigDifference, ...] | None]:
    """Compare the configuration of each JetStream stream with the one that mcs requires.

    The value for a missing stream is None.

    Any number of replicas is accepted.

    Raises:
        BadSettings, Unavailable: The configuration of a stream cannot be read.
    """
    by_stream: dict[str, tuple[ConfigDifference, ...] | None] = {}
    for stream in (*Stream, SNAPSHOTS):
        response = await call_jetstream_api(
            log.connection, f"STREAM.INFO.{stream}", _ConfigResponse
        )
        if response.error is None:
            replicas = cast(int, response.config["num_replicas"])
            by_stream[stream] = find_config_differences(
                build_required_stream_config(stream, replicas), response.config
            )
        elif response.error.err_code == STREAM_NOT_FOUND:
            by_stream[stream] = None
        else:
            raise _to_config_error(response.error, stream)
    return by_stream


async def upgrade_streams(log: JetStream) -> list[Stream]:
    """Upgrade the streams that an earlier version created, and return them. Create no stream.

    Raises:
        BadSettings, Unavailable: The configuration of a stream cannot be read or changed.
    """
    outdated = await list_outdated_streams(log)
    for stream in outdated:
        await _apply(log.connection, stream, None, change=False)
    return outdated


async def list_outdated_streams(log: JetStream) -> list[Stream]:
    """Return the streams that lack settings because an earlier version created them.

    Raises:
        Unavailable: The server did not respond.
    """
    outdated = []
    for stream in Stream:
        response = await call_jetstream_api(
            log.connection, f"STREAM.INFO.{stream}", _ConfigResponse
        )
        if _get_identity(response.config) and _find_upgrades(stream, response.config):
            outdated.append(stream)
    return outdated


async def check_nats_server_support(connection: NatsConnection) -> str:
    """Check that the NATS server is suitable for mcs, and return its version.

    Raises:
        BadSettings: The server is too old or has JetStream disabled.
        Unavailable: The server did not respond.
    """
    text = str(connection.client.connected_server_version)
    version = text.removeprefix("<nats server v").removesuffix(">")
    match = re.search(r"(\d+)\.(\d+)", version)
    url = connection.redacted_url
    if match is None or (int(match[1]), int(match[2])) < MIN_SERVER:
        oldest = ".".join(map(str, MIN_SERVER))
        raise BadSettings(
            f"nats-server at {url} has version {version}; mcs needs {oldest} or later for atomic "
            "batches: upgrade the server"
        )
    remedy = (
        f"JetStream is not enabled at {url}: start nats-server with -js or with a `jetstream` "
        "block (see deploy/nats), and enable JetStream for this account"
    )
    try:
        response = await call_jetstream_api(connection, "INFO", ApiResponse)
    except NoResponders as error:
        raise BadSettings(remedy) from error
    if response.error is not None:
        if response.error.err_code in NOT_ENABLED_CODES:
            raise BadSettings(remedy)
        raise _to_config_error(response.error, "JetStream")
    return version


def build_required_stream_config(stream: str, replicas: int) -> Config:
    """Return the configuration fields that mcs requires for a stream.

    Compression shrinks the JSON of events to a quarter, but is enabled only with a single replica.
    nats-server 2.15 can damage a compressed stream when one of several replicas restarts. It
    truncates and compresses the newest block while it is still appending to it.
    """
    if stream == SNAPSHOTS:
        return _SNAPSHOTS_CONFIG | {"num_replicas": replicas}
    return _LOG_CONFIG | {
        "subjects": [OBSERVATIONS if stream == Stream.OBSERVATIONS else DECISIONS],
        "num_replicas": replicas,
        "compression": "s2" if replicas == 1 else "none",
        "allow_atomic": stream == Stream.DECISIONS,
    }


def find_config_differences(wanted: Config, config: Config) -> tuple[ConfigDifference, ...]:
    """Return how a stream's actual configuration differs from the required one."""
    result = []
    for field, value in wanted.items():
        # The server omits fields that have their zero value.
        actual = config.get(field, [] if isinstance(value, list) else type(value)())
        if actual != value:
            fewer = field == "num_replicas" and cast(int, value) < cast(int, actual)
            safe = field not in _UNSAFE_FIELDS and not fewer
            result.append(ConfigDifference(field=field, wanted=value, found=actual, safe=safe))
    if not _get_identity(config):
        result.append(
            ConfigDifference(field=_METADATA_IDENTITY, wanted="a random id", found="", safe=True)
        )
    return tuple(result)


def _find_upgrades(stream: str, config: Config) -> tuple[ConfigDifference, ...]:
    """Return the settings that a stream lacks for subscribers and durable consumers.

    Settings that an administrator has chosen are kept.
    """
    wanted: Config = {}
    if stream == Stream.DECISIONS and not config.get("republish"):
        wanted["republish"] = _REPUBLISH
    if stream != SNAPSHOTS and config.get(_CONSUMERS) == _OLD_CONSUMER_LIMITS:
        wanted[_CONSUMERS] = _CONSUMER_LIMITS
    return tuple(
        ConfigDifference(field=field, wanted=value, found=config.get(field), safe=True)
        for field, value in wanted.items()
    )


async def _apply(
    connection: NatsConnection, stream: str, replicas: int | None, *, change: bool
) -> StreamSetupResult:
    response = await call_jetstream_api(connection, f"STREAM.INFO.{stream}", _ConfigResponse)
    if response.error is not None and response.error.err_code == STREAM_NOT_FOUND:
        config = build_required_stream_config(stream, replicas or 1)
        config = _add_identity({"name": stream, _CONSUMERS: _CONSUMER_LIMITS, **config})
        config |= {each.field: each.wanted for each in _find_upgrades(stream, config)}
        response = await call_jetstream_api(
            connection, f"STREAM.CREATE.{stream}", _ConfigResponse, config
        )
        if response.error is None:
            return StreamSetupResult(
                stream=stream, identity=_get_identity(response.config), created=True
            )
        # Another process created the stream in the meantime.
        if response.error.err_code == _NAME_IN_USE:
            response = await call_jetstream_api(
                connection, f"STREAM.INFO.{stream}", _ConfigResponse
            )
    if response.error is not None:
        raise _to_config_error(response.error, stream)
    current = response.config
    wanted = build_required_stream_config(stream, replicas or cast(int, current["num_replicas"]))
    if change and not current.get(_CONSUMERS):
        wanted = wanted | {_CONSUMERS: _CONSUMER_LIMITS}
    # A stream without an identity was not created by mcs, so it is changed only on request.
    upgrades = _find_upgrades(stream, current) if change or _get_identity(current) else ()
    differing = (*find_config_differences(wanted, current), *upgrades)
    corrections = tuple(each for each in differing if each.safe) if change else upgrades
    if corrections:
        current = await _correct(connection, stream, current, corrections)
    differing = tuple(
        msgspec.structs.replace(each, applied=each in corrections) for each in differing
    )
    return StreamSetupResult(stream=stream, identity=_get_identity(current), differences=differing)


async def _correct(
    connection: NatsConnection,
    stream: str,
    current: Config,
    corrections: tuple[ConfigDifference, ...],
) -> Config:
    changed = {each.field: each.wanted for each in corrections}
    needs_identity = changed.pop(_METADATA_IDENTITY, None) is not None
    config = current | changed
    if needs_identity:
        config = _add_identity(config)
    response = await call_jetstream_api(
        connection, f"STREAM.UPDATE.{stream}", _ConfigResponse, config
    )
    if response.error is not None:
        raise _to_config_error(response.error, stream)
    return response.config


def _add_identity(config: Config) -> Config:
    metadata = config.get("metadata")
    kept = metadata if isinstance(metadata, dict) else {}
    return config | {"metadata": {**kept, IDENTITY_KEY: uuid.uuid4().hex}}


def _get_identity(config: Config) -> str:
    metadata = config.get("metadata")
    return str(metadata.get(IDENTITY_KEY, "")) if isinstance(metadata, dict) else ""


def _to_config_error(error: ApiError, name: str) -> BadSettings | Unavailable:
    text = f"{name}: {error.description} ({error.err_code})"
    # Error 10005 means that there are no suitable peers, and 10023 means insufficient resources.
    if error.code == 400 or "replicas" in error.description or error.err_code in (10005, 10023):
        return BadSettings(
            f"{text}; NATS needs one server with JetStream and free storage for each replica"
        )
    return Unavailable(text)
