"""Opening and accepting connections between clusters.

A process uses these NATS subjects, which the accounts of all clusters already permit:

    mcs.ctl.<to>.<from>.tunnel-<service>                  greetings, which every replica receives
    mcs.ctl.<to>.<from>.tunnel-<service>-<address>-tls    the TLS handshakes of one process
    mcs.ctl.<to>.<from>.tunnel-<service>-<address>        the frames for one process
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import hashlib
import itertools
import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Final

from mcs.errors import LogError, NoAnswer, Refused, Unavailable
from mcs.events import subjects
from mcs.ports import (
    BorrowingReceiver,
    Clock,
    ClusterCertificate,
    DuplexConnection,
    MessageBus,
    Sealing,
)
from mcs.runtime.counters import COUNTERS
from mcs.tunnel.connection import ReplicaDraining, TunnelConnection
from mcs.tunnel.handshake import AgreedSession, Handshaker, KeyFinder, build_step_subject
from mcs.tunnel.limits import PeerBudget, TrafficMeter, TunnelLimits
from mcs.tunnel.link import ReliableLink
from mcs.tunnel.messages import HEADER, MAX_REQUEST_BYTES, Record, RecordKind
from mcs.tunnel.outages import FramePublisher
from mcs.tunnel.session import HEARTBEAT_S, SILENT_AFTER_S, TunnelSession
from mcs.tunnel.splice import splice

# How long to wait for a cluster that sends nothing. With four seconds, kubectl can report an
# unresponsive cluster within five seconds.
RESPONSE_TIMEOUT_S: Final = 4.0
# How long to wait for the handler in a cluster that is responsive.
OPEN_TIMEOUT_S: Final = 40.0
RETRY_S: Final = 0.25
# The number of sessions with one cluster, in each direction. Each of its replicas needs one.
MAX_SESSIONS: Final = 16
# While connections overlap, a process searches for further replicas of the peer at this interval.
DISCOVERY_INTERVAL_S: Final = 10.0
# The delay with which a replica responds to a requester that already has a session with it.
KNOWN_REPLICA_DELAY_S: Final = 0.5
# A probe is a connection with this topic, which the peer refuses without calling a handler.
_PROBE_TOPIC: Final = ""
UNKNOWN_TOPIC: Final = "does not offer this kind of connection"
"""Part of the refusal of an unknown topic. Relays of all versions must use the same words."""

ConnectionHandler = Callable[[str, bytes], Awaitable[DuplexConnection]]
"""A function that authorizes and dials a connection, given the peer cluster and its request."""

_Tasks = dict[asyncio.Task[None], None]

_logger = logging.getLogger(__name__)


class Tunnels:
    """The connections between this process and the processes of one service in other clusters.

    Args:
        cluster: The name of this cluster.
        service: The kind of process, such as "relay" or "agent".
        bus: The connection to NATS. It should not carry the log, which transfers would delay.
        sealing: The encryption. Without `find_key`, its key pair is renewed.
        clock: The source of time.
        draw_id: Returns a new random identifier.
        limits: The limits for each peer cluster.
        find_key: Returns a cluster's published public key. If it is given, only the process that
            owns this key can act for the cluster.
        certificate: The certificate for mutual TLS with other clusters.

    Attributes:
        address: The random name by which peers distinguish this process from other replicas.
    """

    def __init__(
        self,
        cluster: str,
        service: str,
        *,
        bus: MessageBus,
        sealing: Sealing,
        clock: Clock,
        draw_id: Callable[[], str],
        limits: TunnelLimits = TunnelLimits(),  # noqa: B008 (frozen)
        find_key: KeyFinder | None = None,
        certificate: ClusterCertificate | None = None,
    ) -> None:
        self._cluster = cluster
        self._service = service
        self._bus = bus
        self._publisher = FramePublisher(bus, clock)
        self._clock = clock
        self._limits = limits
        self._find_key = find_key
        unique = draw_id().encode() + sealing.generate_secret()
        self.address = hashlib.sha256(unique).hexdigest()[:16]
        self._handshaker = Handshaker(self.address, bus, sealing, find_key, certificate)
        self._handlers: dict[str, ConnectionHandler] = {}
        self._budgets: dict[str, PeerBudget] = {}
        # The sessions by peer cluster and id.
        self._sessions: defaultdict[str, dict[int, TunnelSession]] = defaultdict(dict)
        self._session_ids = itertools.count(1)
        self._handshake_locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._opening_count = 0
        self._traffic = TrafficMeter()
        # The dicts are ordered sets, so that simulations are reproducible.
        self._session_tasks: _Tasks = {}
        self._connection_tasks: _Tasks = {}
        self._discoveries: dict[str, asyncio.Task[None]] = {}
        self._running = asyncio.Event()
        self._draining = asyncio.Event()

    def add_handler(self, topic: str, handler: ConnectionHandler) -> None:
        """Accept the connections that other clusters open with `topic`.

        The handler returns a connection, which the tunnel splices with the peer's connection. To
        end it later, abort that connection. If the handler raises `Refused` or `Unavailable`, the
        peer gets `Refused` with the same message.
        """
        self._handlers[topic] = handler

    async def open(
        self, cluster: str, topic: str, request: bytes, *, retry: bool = True, tenant: str = ""
    ) -> DuplexConnection:
        """Open a connection to the handler of `topic` in `cluster`. The caller must close it.

        Args:
            cluster: The peer cluster.
            topic: The topic of the handler.
            request: The request for the handler.
            retry: Whether to wait for a peer or a NATS server that is starting, and to try another
                replica if the first one stops responding. The handlers of both replicas might then
                be called.
            tenant: The user of the connection, such as "namespace ml". Tenants share the limits
                fairly, and their connections are spread over the peer's replicas.

        Raises:
            Refused: The handler refused the connection, or a limit is reached.
            NoAnswer: No process in `cluster` responds.
            Unavailable: The published keys cannot be read.
        """
        if (size := len(topic.encode()) + len(request)) > MAX_REQUEST_BYTES:
            raise Refused(
                f"the request for a connection to cluster {cluster} has {size} bytes, but the "
                f"limit is {MAX_REQUEST_BYTES}"
            )
        # A drain waits for the connections of tenants, but not for periodic checks of a dead peer.
        self._opening_count += bool(tenant)
        try:
            return await self._connect(cluster, topic, request, retry=retry, tenant=tenant)
        finally:
            self._opening_count -= bool(tenant)

    async def _connect(
        self, cluster: str, topic: str, request: bytes, *, retry: bool, tenant: str
    ) -> DuplexConnection:
        started_s = self._clock.monotonic()
        # The time spent waiting for NATS does not count against the attempts with other replicas.
        attempts_started_s = started_s
        while True:
            try:
                session = await self._find_session(cluster, retry=retry)
            except NoAnswer:
                if not retry:
                    raise
                # A process without sessions sends no heartbeats that would reveal an outage.
                await self._publisher.probe(self._build_subject(cluster, self._cluster, "none"))
                attempts_started_s = self._clock.monotonic()
                has_time = attempts_started_s - started_s < OPEN_TIMEOUT_S
                if self._publisher.may_be_restarting and has_time:
                    continue
                raise
            if tenant and session.connection_count:
                session = self._choose_replica(cluster) or session
            if topic != _PROBE_TOPIC and (reason := self._check_limit(session, tenant)):
                raise Refused(reason)
            connection = session.open(topic.encode(), request, tenant)
            try:
                await self._wait_for_answer(session, connection, started_s, retry=retry)
            except BaseException as error:
                connection.abort()
                if isinstance(error, Refused) or not isinstance(error, Unavailable):
                    raise
                session.is_retired |= isinstance(error, ReplicaDraining)
                if (
                    not retry
                    or self._clock.monotonic() - attempts_started_s >= 2 * RESPONSE_TIMEOUT_S
                ):
                    raise NoAnswer(f"cluster {cluster} does not respond: {error}") from error
                await self._clock.sleep(RETRY_S)
            else:
                return connection

    async def probe(self, cluster: str) -> None:
        """Check with one round trip that a process in `cluster` accepts connections.

        Raises:
            NoAnswer: No process in `cluster` responds.
        """
        with contextlib.suppress(Refused):
            (await self.open(cluster, _PROBE_TOPIC, b"")).abort()

    def list_silent_sessions(self) -> list[TunnelSession]:
        """Return the sessions whose connections are stalled, because their peer sends nothing."""
        return [
            each
            for each in self._list_sessions()
            if each.connection_count and each.silent_s >= SILENT_AFTER_S
        ]

    async def run(self) -> None:
        """Carry connections until cancelled, and then reset the connections that remain."""
        frames = self._build_subject(self._cluster, "*", self.address)
        handshakes = self._build_subject(self._cluster, "*")
        receiver = BorrowingReceiver(self._receive)
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(
                await self._subscribe(lambda: self._bus.subscribe(frames, receiver))
            )
            if self._handshaker.tls.get_offered_role():
                steps = build_step_subject(handshakes, self.address)
                answer = functools.partial(self._bus.answer, steps, self._handshaker.answer_step)
                stack.push_async_callback(await self._subscribe(answer))
            stack.push_async_callback(self._stop)
            self._running.set()
            stop_handshakes = await self._subscribe(
                lambda: self._bus.answer(handshakes, self._respond_to_handshake)
            )
            try:
                await self._draining.wait()
            finally:
                await stop_handshakes()
            await asyncio.get_running_loop().create_future()

    def stop_accepting(self) -> None:
        """Redirect new connections from other clusters to the other replicas."""
        self._draining.set()

    async def drain(self) -> None:
        """Accept no new connections from other clusters, and wait until all connections end."""
        self.stop_accepting()
        budgets = self._budgets.values()
        while (
            self._opening_count
            or any(each.opened.total or each.accepted.total for each in budgets)
            or not all(session.is_idle for session in self._list_sessions())
        ):
            await self._clock.sleep(RETRY_S)

    async def _subscribe(
        self, subscribe: Callable[[], Awaitable[Callable[[], Awaitable[None]]]]
    ) -> Callable[[], Awaitable[None]]:
        """Call `subscribe` until NATS is reachable, and return the function that unsubscribes."""
        while True:
            with contextlib.suppress(Unavailable):
                return await subscribe()
            await self._clock.sleep(HEARTBEAT_S)

    async def _stop(self) -> None:
        self._running.clear()
        for session in self._list_sessions():
            session.end(f"the {self._service} of cluster {self._cluster} has stopped")
        cancelled = [*self._connection_tasks, *self._discoveries.values()]
        for task in cancelled:
            task.cancel()
        if tasks := [*self._session_tasks, *cancelled]:
            await asyncio.wait(tasks)

    def _list_sessions(self) -> list[TunnelSession]:
        return [session for sessions in self._sessions.values() for session in sessions.values()]

    def _build_subject(self, recipient: str, sender: str, address: str = "") -> str:
        topic = "-".join(filter(None, ("tunnel", self._service, address)))
        return subjects.build_request_subject(recipient, sender, topic)

    def _check_limit(self, session: TunnelSession, tenant: str) -> str:
        """Return why a limit forbids another connection and count that refusal, or return ""."""
        budget = session.budget
        count, direction = (
            (budget.opened, "to") if session.is_outgoing else (budget.accepted, "from")
        )
        if not (connections := count.describe_reached_limit(tenant)):
            return ""
        COUNTERS["tunnel_refusals", budget.cluster] += 1
        COUNTERS["tunnel_limit_refusals", budget.cluster] += 1
        remedy = ", or raise its --peer-connections" if self._service == "relay" else ""
        return (
            f"the {self._service} of cluster {self._cluster} already has {connections} "
            f"{direction} cluster {budget.cluster}: close some of them{remedy}"
        )

    def _choose_replica(self, cluster: str) -> TunnelSession | None:
        """Return the session with the fewest connections, and search for further replicas."""
        if cluster not in self._discoveries:
            task = self._discoveries[cluster] = asyncio.create_task(self._discover(cluster))
            task.add_done_callback(lambda _: self._discoveries.pop(cluster))
        sessions = self._list_usable_sessions(cluster)
        return min(sessions, key=lambda each: each.connection_count, default=None)

    async def _discover(self, cluster: str) -> None:
        """Start a session with each further replica in `cluster`, and delay the next search."""
        subject = self._build_subject(cluster, self._cluster)
        with contextlib.suppress(Unavailable):
            while 0 < len(sessions := self._list_usable_sessions(cluster)) < MAX_SESSIONS // 2:
                id, known = next(self._session_ids), tuple(each.peer_address for each in sessions)
                agreed = await self._handshaker.request(
                    cluster, subject, id, RESPONSE_TIMEOUT_S, known
                )
                if agreed is None:
                    break
                self._start_session(cluster, id, agreed, is_outgoing=True)
        await self._clock.sleep(DISCOVERY_INTERVAL_S)

    async def _find_session(self, cluster: str, *, retry: bool) -> TunnelSession:
        """Return a responsive session with `cluster`, and start one if there is none."""
        if session := self._get_usable_session(cluster):
            return session
        failure = NoAnswer(f"cluster {cluster} does not respond within {RESPONSE_TIMEOUT_S:g} s")
        subject = self._build_subject(cluster, self._cluster)
        timeout_s = RESPONSE_TIMEOUT_S / 2 if retry else RESPONSE_TIMEOUT_S
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(RESPONSE_TIMEOUT_S), self._handshake_locks[cluster]:
                await self._running.wait()
                while not (session := self._get_usable_session(cluster)):
                    id = next(self._session_ids)
                    try:
                        agreed = await self._handshaker.request(cluster, subject, id, timeout_s)
                    except NoAnswer as error:
                        if not retry:
                            raise
                        failure = error
                        await self._clock.sleep(RETRY_S)
                    else:
                        assert agreed is not None, "the request names no known replica"
                        await self._running.wait()
                        self._start_session(cluster, id, agreed, is_outgoing=True)
                return session
        raise failure

    def _get_usable_session(self, cluster: str) -> TunnelSession | None:
        return next(iter(self._list_usable_sessions(cluster)), None)

    def _list_usable_sessions(self, cluster: str) -> list[TunnelSession]:
        """Return the sessions in which this process can open connections, newest first."""
        sessions = reversed(self._sessions[cluster].values())
        return [each for each in sessions if each.is_outgoing and each.is_usable]

    async def _wait_for_answer(
        self, session: TunnelSession, connection: TunnelConnection, started_s: float, *, retry: bool
    ) -> None:
        """Wait until the peer accepts a connection, for as long as the peer shows signs of life."""
        while not await connection.wait_for_answer(RETRY_S):
            waited_s = self._clock.monotonic() - started_s
            is_silent = not (session.is_usable or session.is_retired)
            if waited_s >= OPEN_TIMEOUT_S or (
                is_silent and (retry or waited_s >= RESPONSE_TIMEOUT_S)
            ):
                raise Unavailable(f"a new connection got no answer within {waited_s:.0f} s")

    async def _respond_to_handshake(self, subject: str, request: bytes) -> bytes:
        cluster, id = subjects.get_request_sender(subject), next(self._session_ids)

        def start(agreed: AgreedSession) -> None:
            if not self._running.is_set():
                raise Refused("the tunnel has stopped")
            if self.address not in agreed.peer.known:
                self._start_session(cluster, id, agreed, is_outgoing=False)

        peer, response = await self._handshaker.respond(subject, request, id, start)
        if self.address in peer.known:
            # The requester discards this response, which only shows that no other replica is left.
            await self._clock.sleep(KNOWN_REPLICA_DELAY_S)
        return response

    def _start_session(
        self, cluster: str, id: int, agreed: AgreedSession, *, is_outgoing: bool
    ) -> None:
        self._make_room_for_session(cluster, is_outgoing=is_outgoing)
        if cluster not in self._budgets:
            self._budgets[cluster] = PeerBudget(cluster, self._limits, self._clock)
        budget = self._budgets[cluster]
        subject = self._build_subject(cluster, self._cluster, agreed.peer.address)
        session = self._sessions[cluster][id] = TunnelSession(
            ReliableLink(agreed.peer.session, agreed.ciphers, budget, self._traffic, self._clock),
            budget,
            self._clock,
            peer_address=agreed.peer.address,
            publish=functools.partial(self._publisher.publish, subject),
            on_open=None if is_outgoing else self._accept,
            is_peer_replaced=self._find_key
            and functools.partial(_has_key_changed, self._find_key, cluster, agreed.peer_key),
            must_retire=lambda: not agreed.has_tls and self._handshaker.tls.is_required(),
        )
        task = _start_task(session.run(), self._session_tasks)
        task.add_done_callback(lambda _: self._sessions[cluster].pop(id))

    def _make_room_for_session(self, cluster: str, *, is_outgoing: bool) -> None:
        """End the least useful session with a cluster if it has reached `MAX_SESSIONS`.

        Raises:
            Refused: All of the sessions carry connections.
        """
        sessions = [
            session
            for session in self._sessions[cluster].values()
            if session.is_outgoing == is_outgoing and not session.end_reason
        ]
        if len(sessions) >= MAX_SESSIONS:
            evicted = max(sessions, key=lambda session: (session.is_idle, session.silent_s))
            if evicted.is_usable and not evicted.is_idle:
                raise Refused(f"cluster {cluster} already has {MAX_SESSIONS} sessions")
            evicted.end(f"there are too many sessions with cluster {cluster}")

    def _receive(self, subject: str, message: bytes | memoryview) -> None:
        sessions = self._sessions.get(subjects.get_request_sender(subject))
        if sessions and len(message) > HEADER.size:
            id, counter = HEADER.unpack_from(message)
            if session := sessions.get(id):
                session.receive(counter, memoryview(message)[HEADER.size :])

    def _accept(self, session: TunnelSession, opening: Record) -> None:
        """Refuse a connection that a peer opens, or start its handler."""
        budget = session.budget
        topic = opening.data[: opening.number].decode(errors="replace")
        if self._draining.is_set() or session.is_retired:
            session.reject(opening, RecordKind.REDIRECT)
        elif topic == _PROBE_TOPIC:
            session.reject(opening, RecordKind.REFUSE)
        elif topic not in self._handlers:
            COUNTERS["tunnel_refusals", budget.cluster] += 1
            reason = (
                f"the {self._service} of cluster {self._cluster} {UNKNOWN_TOPIC}: "
                "check that it has started, and that its version is recent enough"
            )
            session.reject(opening, RecordKind.REFUSE, reason)
        elif reason := self._check_limit(session, opening.tenant):
            session.reject(opening, RecordKind.REFUSE, reason)
        else:
            connection = session.admit(opening)
            request = opening.data[opening.number :]
            task = _start_task(
                self._serve(connection, budget.cluster, topic, request), self._connection_tasks
            )
            # Cancel the handler if the peer gives up. Once the handler has returned, `splice`
            # replaces this callback.
            connection.call_when_broken(functools.partial(_cancel_from_outside, task))
            task.add_done_callback(lambda _: connection.abort())

    async def _serve(
        self, connection: TunnelConnection, cluster: str, topic: str, request: bytes
    ) -> None:
        try:
            local = await self._handlers[topic](cluster, request)
        except Unavailable as error:
            reason = str(error)
        except Exception as error:  # noqa: BLE001 (a peer's request must not stop this process)
            # Report only the type of the error, because its message may contain secrets.
            reason = f"cluster {self._cluster} cannot handle the request: {type(error).__name__}"
            _logger.warning("%s (topic %s, from cluster %s)", reason, topic, cluster)
        else:
            connection.accept()
            await splice(connection, local)
            return
        COUNTERS["tunnel_refusals", cluster] += 1
        connection.refuse(reason)


def _start_task(work: Coroutine[Any, Any, None], running: _Tasks) -> asyncio.Task[None]:
    task = asyncio.create_task(work)
    running[task] = None
    task.add_done_callback(running.pop)
    return task


async def _has_key_changed(find_key: KeyFinder, cluster: str, key: str) -> bool:
    with contextlib.suppress(LogError):
        return await find_key(cluster) not in (key, "")
    return False


def _cancel_from_outside(task: asyncio.Task[None]) -> None:
    if task is not asyncio.current_task():
        task.cancel()
