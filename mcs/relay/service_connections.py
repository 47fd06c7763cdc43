"""The source's side of a connection from a remote pod to one of the source's Services.

The relay does not trust the target. It checks each request against its own copy of the log and its
own caches, because a proxy is bound only after its containers have started, and because the agent
may be down. It repeats the checks while the connection is open.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

import msgspec

from mcs.errors import LogLost, Unavailable, flatten_errors
from mcs.kubernetes.consent import includes_target, list_targets_of_accounts, list_targets_of_object
from mcs.kubernetes.kinds import SERVICE_ACCOUNTS
from mcs.log.agent_start import find_agent_start
from mcs.log.placement_ledger import PlacementLedger
from mcs.names import TARGET_LABELS
from mcs.networking.open_services import API_SERVER, EXTERNAL_NAME
from mcs.ports import DuplexConnection
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement
from mcs.relay.context import RelayContext
from mcs.relay.delegate_ports import PodPortRequest
from mcs.relay.fixed_answer import FixedAnswer
from mcs.relay.pods import PodIdentity
from mcs.relay.service_backends import BackendChooser, ServiceRoute
from mcs.relay.service_requests import (
    ELSEWHERE,
    IN_TARGET,
    ROUTE_TOPIC,
    SERVICE_TOPIC,
    ServiceConnectRequest,
    ServiceRefused,
    report_refusal,
)
from mcs.relay.service_states import STATES_TOPIC, ServiceStateReporter
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.open_services import OpenServiceInformer, has_own_consent
from mcs.runtime.network_policies import NetworkPolicyAuthorizer
from mcs.runtime.overdue_proxies import is_overdue

# The interval at which open connections are checked again.
RECHECK_S: Final = 1.0
# The time that a request waits for the relay to read the placement of its proxy.
LEDGER_WAIT_S: Final = 5.0
# The connections of an ended pod stay open for this long, because the last data that the pod has
# sent may still be on its way.
ENDED_LINGER_S: Final = 10.0
# The delay before the log is read again, after reading it has failed.
REREAD_DELAY_S: Final = 1.0
CLEANUP_INTERVAL_S: Final = 60.0
CONNECT_TIMEOUT_S: Final = 5.0
_NOT_RUNNING: Final = "pod not running"

_logger = logging.getLogger(__name__)


class _TrackedConnection:
    """A `DuplexConnection` to a backend, which reports when it has been closed or aborted.

    The first read returns `prefix`, unless that is empty.
    """

    def __init__(
        self,
        connection: DuplexConnection,
        on_end: Callable[[_TrackedConnection], None],
        prefix: bytes,
    ) -> None:
        self._prefix = prefix
        self._connection = connection
        self._on_end = on_end

    async def read(self) -> bytes:
        prefix, self._prefix = self._prefix, b""
        return prefix or await self._connection.read()

    async def write(self, data: bytes) -> None:
        await self._connection.write(data)

    async def finish_writing(self) -> None:
        await self._connection.finish_writing()

    async def close(self) -> None:
        self._on_end(self)
        await self._connection.close()

    def abort(self) -> None:
        self._on_end(self)
        self._connection.abort()

    def call_when_broken(self, callback: Callable[[], None]) -> None:
        if register := getattr(self._connection, "call_when_broken", None):
            register(callback)


class _Session(msgspec.Struct):
    """The open connections of one pod to one port of a Service.

    Attributes:
        allowed_s: When the last check has succeeded, by the monotonic clock.
        needs_own_label: Whether a connection may lead to an endpoint that only the label of the
            Service itself opens.
    """

    client: str
    allowed_s: float
    needs_own_label: bool = False
    connections: set[_TrackedConnection] = set()


class ServiceConnector:
    """A controller that connects remote pods to the open Services of this source."""

    def __init__(self, context: RelayContext) -> None:
        self._context = context
        cluster, clock = context.cluster, context.clock
        self._ledger = Ledger()
        self._services = OpenServiceInformer(cluster, clock, context.namespaces)
        self._policies = NetworkPolicyAuthorizer(
            cluster, clock, context.namespaces, context.settings.namespace
        )
        self._accounts = Informer(
            cluster,
            SERVICE_ACCOUNTS,
            clock,
            keep=lambda account: list_targets_of_object(account.metadata.labels) or None,
        )
        self._backends = BackendChooser(context, self._services, self._policies)
        self._sessions: dict[tuple[str, ServiceConnectRequest], _Session] = {}
        self._ledger_changed = asyncio.Event()
        self._has_read_log = asyncio.Event()
        context.prerequisites += [
            *self._services.synced,
            self._policies.synced,
            self._accounts.synced,
            self._has_read_log,
        ]
        context.tunnels.add_handler(SERVICE_TOPIC, self._connect)
        context.tunnels.add_handler(ROUTE_TOPIC, partial(self._connect, may_redirect=True))
        reporter = ServiceStateReporter(self._services, self._runs_in)
        context.tunnels.add_handler(STATES_TOPIC, reporter.answer)

    async def run(self) -> None:
        """Keep the caches current, and end connections that lose their permission."""
        async with EndlessTaskGroup() as tasks:
            for part in (self._services, self._policies, self._accounts):
                tasks.create_task(part.run())
            tasks.create_task(self._follow_log())
            tasks.create_task(self._forget_ended_placements())
            while True:
                await self._context.clock.sleep(RECHECK_S)
                self._recheck_sessions()

    async def _follow_log(self) -> None:
        """Keep the ledger current, and read the log again if it was trimmed past the reader.

        The previous ledger stays in use until the new one is complete, so connections stay open.

        Raises:
            LogLost: The log cannot be read up to its end. This is raised in an exception group.
        """
        context = self._context
        while True:
            has_caught_up = False
            try:
                start = await find_agent_start(context.log)
                placements = PlacementLedger.for_source(context.log, context.name, start)
                placements.subscribe(lambda *_: self._ledger_changed.set())
                async with EndlessTaskGroup() as tasks:
                    tasks.create_task(placements.run())
                    await placements.wait_until_caught_up()
                    has_caught_up = True
                    self._ledger = placements.ledger
                    self._ledger_changed.set()
                    self._has_read_log.set()
            except* (LogLost, Unavailable) as errors:
                if errors.subgroup(LogLost) and not has_caught_up:
                    raise
                cause = flatten_errors(errors)[0]
                _logger.warning("reading the log again: %s", cause)
            await context.clock.sleep(REREAD_DELAY_S)

    async def _forget_ended_placements(self) -> None:
        """Keep the ledger from growing with every pod that this source has ever had."""
        while True:
            await self._context.clock.sleep(CLEANUP_INTERVAL_S)
            ledger = self._ledger
            for uid in list(ledger.by_proxy):
                live = ledger.get_live_placement(uid)
                # A record without a decision comes from a late event about a forgotten placement.
                if (live is None or not live.decided) and self._context.pods.get(uid) is None:
                    ledger.remove_placements_of_proxy(uid)

    async def _connect(
        self, target: str, payload: bytes, *, may_redirect: bool = False
    ) -> DuplexConnection:
        """Authorize a target's request, and return a connection to a backend.

        With `may_redirect`, the result only names a backend that runs in the same target.

        Raises:
            ServiceRefused: The request is not allowed, or no backend accepts the connection.
        """
        try:
            request = msgspec.msgpack.decode(payload, type=ServiceConnectRequest)
        except msgspec.DecodeError as error:
            raise ServiceRefused("malformed request", "the request is malformed") from error
        await self._wait_for_placement(target, request.proxy)
        proxy = self._context.pods.get(request.proxy)
        client = f"pod {proxy} in cluster {target}" if proxy else f"a client in cluster {target}"

        def is_dialed_by_target(uid: str) -> bool:
            return may_redirect and self._runs_in(uid, target)

        try:
            route = self._authorize(target, request)
            endpoint, port = self._backends.choose(route, request.port, is_dialed_by_target)
            pod = self._backends.find_pod(route.key, endpoint)
            if pod is not None and is_dialed_by_target(pod.uid):
                return FixedAnswer(
                    IN_TARGET + msgspec.msgpack.encode(PodPortRequest(pod.uid, port))
                )
            backend = await self._dial(route, endpoint.addresses[0], port)
        except ServiceRefused as refusal:
            report_refusal(client, _describe_service(request), refusal)
            raise
        new = _Session(client, self._context.clock.monotonic())
        session = self._sessions.setdefault((target, request), new)
        session.needs_own_label |= route.allows_any_address
        prefix = ELSEWHERE if may_redirect else b""
        connection = _TrackedConnection(backend, session.connections.discard, prefix)
        session.connections.add(connection)
        return connection

    def _runs_in(self, uid: str, target: str) -> bool:
        placement = self._ledger.get_live_placement(uid)
        return placement is not None and placement.target == target

    async def _wait_for_placement(self, target: str, uid: str) -> None:
        """Wait briefly if the target may have read the placement of a proxy before this relay."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LEDGER_WAIT_S):
                while self._context.pods.get(uid) is not None and not any(
                    item.target == target for item in self._ledger.by_proxy.get(uid, {}).values()
                ):
                    self._ledger_changed.clear()
                    await self._ledger_changed.wait()

    def _authorize(self, target: str, request: ServiceConnectRequest) -> ServiceRoute:
        """Check that a proxy runs in a target, and that the Service is open to that target.

        Raises:
            ServiceRefused: A check has failed.
        """
        placement = self._ledger.get_live_placement(request.proxy)
        proxy = self._context.pods.get(request.proxy)
        if (
            placement is None
            or proxy is None
            or placement.target != target
            or not placement.holds_capacity
            or is_overdue(proxy.deadline_s, self._context.clock.now())
        ):
            raise ServiceRefused(_NOT_RUNNING, f"the pod does not run in cluster {target}")
        if request.service == API_SERVER and self._keeps_identity(proxy, placement):
            api_server = self._services.get(API_SERVER)
            if api_server is not None:
                return ServiceRoute(proxy, API_SERVER, api_server, allows_any_address=True)
        resolved = self._services.resolve(request.service, target)
        # The same message covers missing and closed Services, so a target cannot probe for names.
        if resolved is None or resolved[1].spec.type == EXTERNAL_NAME:
            raise ServiceRefused(
                "Service not open",
                f"the Service does not exist or is not open to cluster {target}. To open it, give "
                f"it the label {TARGET_LABELS}{target}=enabled",
            )
        key, service = resolved
        return ServiceRoute(proxy, key, service, has_own_consent(service, target))

    def _keeps_identity(self, proxy: PodIdentity, placement: Placement) -> bool:
        """Return whether a pod uses its own ServiceAccount, and the labels still allow that."""
        namespace = self._context.namespaces.get(proxy.namespace)
        targets = list_targets_of_accounts(namespace.metadata.labels if namespace else None)
        targets |= self._accounts.objects.get(proxy.namespace, {}).get(proxy.account, frozenset())
        return placement.uses_source_identity and includes_target(targets, placement.target)

    async def _dial(self, route: ServiceRoute, address: str, port: int) -> DuplexConnection:
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                return await self._context.network.connect(address, port)
        except TimeoutError as error:
            raise ServiceRefused(
                "backend unreachable",
                f"a pod of Service {route.key} does not respond on port {port}. If a NetworkPolicy "
                f"blocks the relay, `mcs check` prints the missing policy",
            ) from error
        except Unavailable as error:
            raise ServiceRefused(
                "backend unreachable",
                f"a pod of Service {route.key} does not accept connections on port {port}",
            ) from error

    def _recheck_sessions(self) -> None:
        now_s = self._context.clock.monotonic()
        for (target, request), session in list(self._sessions.items()):
            if not session.connections:
                del self._sessions[target, request]
                continue
            try:
                route = self._authorize(target, request)
                if session.needs_own_label and not route.allows_any_address:
                    raise ServiceRefused("Service not open", "the Service has lost its label")
                session.allowed_s = now_s
            except ServiceRefused as refusal:
                if refusal.reason != _NOT_RUNNING:
                    report_refusal(session.client, _describe_service(request), refusal)
                elif now_s < session.allowed_s + ENDED_LINGER_S:
                    continue
                for connection in list(session.connections):
                    connection.abort()


def _describe_service(request: ServiceConnectRequest) -> str:
    # The name comes from another cluster, so keep control characters and long texts out of the log.
    return f"{ascii(str(request.service)[:200])[1:-1]}:{request.port}"
