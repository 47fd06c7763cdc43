"""The query server, which answers the `kubectl mcs` queries that agents forward through NATS.

The server is a separate process from the scheduler, so a query can neither delay a scheduling cycle
nor use the scheduler's memory. The server follows the log with the same cache as the web UI, and
computes each answer in a child process that it can kill.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

import msgspec

import mcs
from mcs.errors import BadSettings, NoSuchMoment, Unavailable
from mcs.events import subjects
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.names import parse_cluster_name
from mcs.ports import ChildProcessRunner, RequestReplyClient
from mcs.projections.team_shares import read_team_usage
from mcs.query.errors import NotInLog
from mcs.query.history import History
from mcs.query.pods.references import PodOrWorkload
from mcs.query.scoped.answers import QueryScope, build_response, compute_response, describe_failure
from mcs.query.scoped.deleted_pods import find_deleted_pods
from mcs.query.scoped.messages import QUERY_TYPES, AskQuery, ScopedQuery, WhyQuery
from mcs.query.scoped.slots import QuerySlots, TooManyQueries
from mcs.query.why.last_run import answer_for_last_run
from mcs.runtime.control.queries import (
    QUERIES,
    QUERY_TIME_LIMIT_S,
    QueryRequest,
    QueryResponse,
    build_error_response,
)
from mcs.runtime.control.responder import serve_requests
from mcs.text.amounts import format_iso_time

MAX_QUERY_MEMORY_BYTES: Final = 256 << 20
"""The memory that the child process for one query may allocate."""
MAX_RUNNING_TIME_S: Final = 10
"""How long one query may run.

Only a few queries run at once. This limit is shorter than the overall timeout of a query, so that a
query that has waited behind a slow query still has time to run.
"""
_MAX_TIME_LENGTH: Final = 100
_RETRY_S: Final = 1.0

_logger = logging.getLogger(__name__)


class QueryServer:
    """A server that answers the `kubectl mcs` queries of the users of all clusters.

    Args:
        history: The event log.
        requests: The connection on which queries arrive.
        fork: Runs each query on a private copy of the state.
    """

    def __init__(
        self, history: History, requests: RequestReplyClient, fork: ChildProcessRunner
    ) -> None:
        self._history = history
        self._cached = history.cached()
        self._requests = requests
        self._fork = fork
        self._slots = QuerySlots()

    @property
    def is_ready(self) -> bool:
        """Whether the server has read the present state."""
        return self._cached.cache.is_current

    async def run(self) -> None:
        """Follow the log and answer queries until cancelled.

        Raises:
            LogLost: The log was replaced, or has lost messages.
        """
        while True:
            try:
                async with asyncio.TaskGroup() as tasks:
                    tasks.create_task(self._cached.follow())
                    tasks.create_task(self._serve())
            except* Unavailable as group:
                _logger.warning("cannot read the log, retrying: %s", group.exceptions[0])
            await asyncio.sleep(_RETRY_S)

    async def _serve(self) -> None:
        # Subscribe to queries only after the cache has caught up with the event log. During a
        # rolling update, the previous server pod keeps answering until then.
        await self._cached.current_state()
        _logger.info("answering queries")
        await serve_requests(self._requests, subjects.SCHEDULER, QUERIES, self.respond)

    async def respond(self, sender: str, data: bytes) -> bytes:
        """Return the encoded response to an encoded request.

        Args:
            sender: The cluster in the request's subject, which NATS has authenticated.
            data: An encoded `QueryRequest`.
        """
        try:
            scope, query = _decode_request(sender, data)
            # Two kinds of queries can be slow. `mcs ask` simulates a manifest of any size, and
            # `--at` replays events to rebuild a past state.
            is_slow = isinstance(query, AskQuery) or bool(query.at)
            async with (
                asyncio.timeout(QUERY_TIME_LIMIT_S),
                self._slots.acquire(scope, is_slow=is_slow),
            ):
                return await self._run_query(scope, query)
        except TooManyQueries as error:
            response = build_error_response(Unavailable, str(error))
        except TimeoutError:
            response = build_error_response(
                Unavailable, "the query server is busy: try again in a few seconds"
            )
        except Exception as error:  # noqa: BLE001 (reported to the user and logged)
            response = describe_failure(error)
        return msgspec.msgpack.encode(response)

    async def _run_query(self, scope: QueryScope, query: ScopedQuery) -> bytes:
        try:
            async with asyncio.timeout(MAX_RUNNING_TIME_S):
                moment = await self._history.locate(query.at)
                if query.at and moment.time_ns < scope.created_ns:
                    raise NoSuchMoment(
                        f"namespace {scope.namespace} was created only at "
                        f"{format_iso_time(scope.created_ns)}: choose a later time for --at"
                    )
                cache = self._cached.cache
                state = await cache.at(moment.ends) if query.at else cache.state
                if isinstance(query, WhyQuery) and not query.at:
                    # Cache the teams' usage before forking, so that no child process recomputes it.
                    read_team_usage(state)
                # The cache modifies `state` in place whenever other tasks run. Do not await
                # anything before the fork, or the child could get the state of a different time.
                encoded = await self._fork.start(
                    lambda: msgspec.msgpack.encode(
                        compute_response(state, moment.time_ns, scope, query)
                    )
                )
                if isinstance(query, WhyQuery) and _is_not_found(encoded):
                    return await self._explain_last_run(scope, query, moment, encoded)
                return encoded
        except TimeoutError:
            _logger.warning("stopped a query from %s at the time limit", scope)
            return msgspec.msgpack.encode(self._describe_timeout(query))

    async def _explain_last_run(
        self, scope: QueryScope, query: WhyQuery, moment: ResolvedPointInTime, not_found: bytes
    ) -> bytes:
        """Return the response about deleted pods, or `not_found` if the log has no such pods."""
        reference = PodOrWorkload(namespace=scope.namespace or "", name=query.name, kind=query.kind)
        cache = self._cached.cache
        pods = await find_deleted_pods(self._history.reader, cache, moment, scope, reference)
        if pods is None:
            problem = msgspec.msgpack.decode(not_found, type=QueryResponse).error
            note = (
                "If it was deleted, repeat the command in a minute: the query server is still "
                f"reading the events from before {format_iso_time(cache.read_since_ms * 10**6)}"
            )
            return msgspec.msgpack.encode(build_error_response(NotInLog, f"{problem}\n{note}"))
        if not pods:
            return not_found
        return msgspec.msgpack.encode(
            build_response(lambda: answer_for_last_run(reference, pods, moment.time_ns), query)
        )

    def _describe_timeout(self, query: ScopedQuery) -> QueryResponse:
        remedy = "try again, or ask about fewer pods"
        fraction = self._cached.cache.fraction_read
        if query.at and fraction < 1:
            remedy = (
                f"the server is still reading the older part of the log ({int(fraction * 100)}% "
                "done), so try again later"
            )
        return build_error_response(
            Unavailable,
            f"the query exceeded the time limit of {MAX_RUNNING_TIME_S} seconds: {remedy}",
        )


def _is_not_found(response: bytes) -> bool:
    return msgspec.msgpack.decode(response, type=QueryResponse).error_kind == NotInLog.__name__


def _decode_request(sender: str, data: bytes) -> tuple[QueryScope, ScopedQuery]:
    """Decode a request into the source and namespace that it may access, and its arguments.

    Raises:
        BadName: The sender is not a cluster.
        BadSettings: The request is invalid.
    """
    source = parse_cluster_name(sender)
    try:
        request = msgspec.msgpack.decode(data, type=QueryRequest)
        query = msgspec.msgpack.decode(request.body, type=QUERY_TYPES[request.kind])
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BadSettings(
            f"the query server cannot read the query ({error}): use the same version of mcs as the "
            f"server, which is {mcs.__version__}"
        ) from error
    if not (request.namespace or request.all_namespaces):
        raise BadSettings("the query names no namespace: use --namespace")
    if len(query.at) > _MAX_TIME_LENGTH:
        raise BadSettings(f"--at has more than {_MAX_TIME_LENGTH} characters: use a time like 10m")
    if request.all_namespaces:
        return QueryScope(source, None), query
    return QueryScope(source, request.namespace, request.namespace_created_ns), query
