"""The controller that keeps one stand-in pod for each remote pod that serves clients.

A stand-in is created when its proxy is bound, and is deleted when the proxy has ended. It outlives
the Service that caused it, and it keeps running while the proxy terminates, so that open
connections can drain. See `mcs.networking.stand_ins`.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.stand_ins.problems import diagnose_stand_in, format_describe_command
from mcs.agent.stand_ins.relay_spec import RelaySpecInformer
from mcs.errors import AlreadyExists, ClusterError, Conflict, Forbidden, Invalid, NotFound
from mcs.kubernetes.container_ports import list_declared_tcp_ports, uses_host_network
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, Condition, Pod
from mcs.kubernetes.ownership import PodRole
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.delegate_patches import RESIZE_SUBRESOURCE
from mcs.kubernetes.status.reachability import (
    build_starting_stand_in_condition,
    build_unreachable_condition,
    find_routing_problem,
    has_only_unforwarded_protocols,
    is_long_running,
    is_target_network_joined,
)
from mcs.names import VIRTUAL_NODE_PREFIX, format_stand_in_namespace, is_virtual_node_name
from mcs.networking.stand_ins import (
    READINESS_PORT,
    StandIn,
    StandInRoute,
    build_cpu_request_patch,
    build_route,
    build_route_patch,
    build_stand_in_manifest,
    choose_serving_stand_in,
    format_stand_in_name,
    list_target_ports,
    parse_stand_in_choice,
)
from mcs.ports import Patch
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.services import CachedService, ServiceInformer
from mcs.runtime.informers.stand_ins import StandInInformer
from mcs.runtime.workqueue import WorkQueue

WORKERS: Final = 8
# The minimum interval between two stand-ins for one proxy. It covers the delay of the pod watch,
# and slows down the replacement of stand-ins that a kubelet keeps rejecting.
CREATE_INTERVAL_S: Final = 5.0
# The interval at which the controller looks for the reason why a stand-in is not ready.
DIAGNOSIS_INTERVAL_S: Final = 5.0
# A stand-in that is not ready after this time counts as a problem, even if the cause is unknown.
START_TIMEOUT_S: Final = 30.0
# A stand-in's own grace period leaves time for a replacement. An unneeded stand-in gets less,
# because a container that is still starting can miss SIGTERM.
DELETION_GRACE_S: Final = 30
# The interval at which a refused resize is repeated, because a full quota may have room again.
RESIZE_RETRY_S: Final = 300.0

_logger = logging.getLogger(__name__)


@dataclass
class _Progress:
    """The state of a proxy that is waiting for a ready stand-in. The times are monotonic."""

    since_s: float
    next_diagnosis_s: float
    next_creation_s: float = 0.0
    problem: str = ""
    has_dropped_requests: bool = False


class StandInController:
    """The controller for the stand-in pods of a source. It does nothing without a stand-in image.

    Create it before the informers start, so that it misses no event. `changed` is called with the
    uid of each proxy whose addresses or readiness may have changed.

    Attributes:
        synced: Set once the other methods return reliable results.
    """

    def __init__(
        self, context: AgentContext, services: ServiceInformer, changed: Callable[[str], None]
    ) -> None:
        self.synced = asyncio.Event()
        self._context = context
        self._keys = context.keys
        self._image = context.settings.stand_in_image
        self._namespace = format_stand_in_namespace(context.settings.lease.namespace)
        self._joined_networks = (context.name, *context.settings.joined_networks)
        self._services = services
        self._changed = changed
        self._stand_ins = StandInInformer(
            context.cluster, context.keys, context.clock, self._namespace, self._on_stand_in
        )
        self._relays = RelaySpecInformer(context)
        self._heartbeats = context.targets
        # Whether each target runs a relay, according to its last heartbeat.
        self._has_relay: dict[str, bool] = {}
        self._progress: dict[str, _Progress] = {}
        # For each proxy, the stand-in whose resize was refused, and the time of the next attempt.
        self._refused_resizes: dict[str, tuple[str, float]] = {}
        self._queue = WorkQueue(self._reconcile, context.clock, name="stand-ins", workers=WORKERS)
        if self._image:
            context.pods.add_event_handler(self._on_pod)
            context.cluster_status.subscribe(self._requeue_proxies)
        else:
            self.synced.set()

    async def run(self) -> None:
        """Maintain the stand-ins until cancelled. Return immediately without a stand-in image."""
        if not self._image:
            return
        context = self._context
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._stand_ins.run())
            tasks.create_task(self._relays.run())
            await self._relays.synced.wait()
            for cache in self._stand_ins, self._services, context.pods, context.namespaces:
                await cache.synced.wait()
            await self._heartbeats.caught_up.wait()
            await context.cluster_status.caught_up.wait()
            self._heartbeats.subscribe(self._on_heartbeat)
            for cluster in self._heartbeats.list_cluster_names():
                self._on_heartbeat(cluster)
            self.synced.set()
            await self._queue.run()

    def on_service(self, service: CachedService) -> None:
        """Schedule an update of the stand-ins for the namespace of a Service that has changed."""
        if self._image and self.synced.is_set():
            for uid, proxy in self._context.pods.proxies.items():
                if proxy.metadata.namespace == service.namespace:
                    self._queue.add(uid)

    def needs_stand_in(self, proxy: Pod, target: str) -> bool:
        """Return whether clients reach a pod in `target` through a stand-in."""
        if not self._image or is_target_network_joined(target, self._joined_networks):
            return False
        is_wanted = parse_stand_in_choice(proxy, self._keys).is_wanted
        has_relay = self._has_relay.get(target)
        if is_wanted is False or has_relay is False:
            return False
        # A pod keeps its address when its Service goes away, and when the heartbeats of its target
        # are no longer in the log.
        if self._stand_ins.list_for_proxy(proxy.metadata.uid):
            return True
        is_served = (
            is_wanted or self._services.list_selecting(proxy) or list_declared_tcp_ports(proxy)
        )
        return bool(has_relay and is_served) and not uses_host_network(proxy)

    def get_addresses(self, proxy: Pod) -> tuple[str, ...]:
        """Return the IP addresses that a proxy with a stand-in must show."""
        stand_in = self._get_serving(proxy)
        return stand_in.addresses if stand_in else ()

    def is_starting(self, proxy: Pod) -> bool:
        """Return whether a proxy's stand-in is not ready yet, but is expected to be ready soon."""
        stand_in = self._get_serving(proxy)
        return not (stand_in and stand_in.is_ready) and not self._get_problem(proxy)

    def serves_in_lost_target(self, proxy: Pod, target: str) -> bool:
        """Return whether a target is lost, but the relays confirm that this pod in it is ready."""
        stand_in = self._get_serving(proxy)
        is_lost = target in self._context.cluster_status.lost
        return is_lost and stand_in is not None and stand_in.is_ready

    def get_unready_condition(self, proxy: Pod, target: str) -> Condition | None:
        """Return a false `Ready` condition if a Service cannot reach a pod with a stand-in."""
        services = self._list_tested_services(proxy)
        if not services:
            return None
        stand_in = self._get_serving(proxy)
        for service in services:
            if problem := _find_service_problem(service, proxy, stand_in):
                return build_unreachable_condition(service.name, target, problem)
        if stand_in and stand_in.is_ready:
            return None
        if problem := self._get_problem(proxy):
            return build_unreachable_condition(services[0].name, target, problem)
        return build_starting_stand_in_condition(services[0].name, self._namespace)

    def _get_serving(self, proxy: Pod) -> StandIn | None:
        return choose_serving_stand_in(self._stand_ins.list_for_proxy(proxy.metadata.uid))

    def _get_problem(self, proxy: Pod) -> str:
        progress = self._progress.get(proxy.metadata.uid)
        return progress.problem if progress else ""

    def _list_tested_services(self, proxy: Pod) -> list[CachedService]:
        """Return the Services that must be able to reach a pod before it becomes ready."""
        return self._services.list_routing_by_readiness(proxy) if is_long_running(proxy) else []

    def _on_pod(self, event: PodEvent) -> None:
        if event.role is not PodRole.PROXY or not is_virtual_node_name(event.pod.spec.node_name):
            return
        self._queue.add(event.pod.metadata.uid)
        error = parse_stand_in_choice(event.pod, self._keys).error
        was_bound = event.before is None or bool(event.before.spec.node_name)
        was_invalid = parse_stand_in_choice(event.before or event.pod, self._keys).error
        if error and not (was_bound and was_invalid):
            self._context.recorder.warn(event.pod, "InvalidAnnotation", error)

    def _on_stand_in(self, stand_in: StandIn) -> None:
        self._queue.add(stand_in.proxy)
        self._changed(stand_in.proxy)

    def _on_heartbeat(self, cluster: str) -> None:
        removal = self._context.cluster_status.removed.get(cluster)
        last = self._heartbeats.get_heartbeat(cluster, since=removal.based_on if removal else 0)
        if last is None or self._has_relay.get(cluster) == last.relay:
            return
        self._has_relay[cluster] = last.relay
        self._requeue_proxies(cluster)

    def _requeue_proxies(self, target: str) -> None:
        for uid, proxy in self._context.pods.proxies.items():
            if _get_target(proxy) == target:
                self._queue.add(uid)
                self._changed(uid)

    async def _reconcile(self, uid: str) -> float | None:
        proxy = self._context.pods.proxies.get(uid)
        existing = [*self._stand_ins.list_for_proxy(uid)]
        target = _get_target(proxy) if proxy and not get_phase(proxy).ended else ""
        if proxy is None or not target or not self.needs_stand_in(proxy, target):
            self._progress.pop(uid, None)
            self._refused_resizes.pop(uid, None)
            for stand_in in existing:
                await self._delete(stand_in)
            return None
        route = build_route(
            proxy,
            target,
            services=(service.spec for service in self._services.list_selecting(proxy)),
            tested_services=(service.spec for service in self._list_tested_services(proxy)),
            extra_ports=parse_stand_in_choice(proxy, self._keys).ports,
            is_target_lost=target in self._context.cluster_status.lost,
        )
        current = choose_serving_stand_in(each for each in existing if not each.is_terminating)
        for stand_in in existing:
            if stand_in is not current:
                await self._delete(stand_in)
            if stand_in.route != route and not stand_in.has_ended:
                await self._update(stand_in, route)
        # A kubelet rejects a new pod whose requests do not fit, so wait until the pod has started.
        if current is not None and current.addresses and current.lacks_cpu_request:
            await self._request_cpu(current)
        if current is not None and current.is_ready:
            self._progress.pop(uid, None)
            return RESIZE_RETRY_S if current.lacks_cpu_request else None
        return await self._await_readiness(proxy, current, route)

    async def _await_readiness(
        self, proxy: Pod, stand_in: StandIn | None, route: StandInRoute
    ) -> float:
        """Create a missing stand-in or diagnose an unready one, and return the time to wait."""
        uid, now_s = proxy.metadata.uid, self._context.clock.monotonic()
        progress = self._progress.setdefault(uid, _Progress(now_s, now_s + DIAGNOSIS_INTERVAL_S))
        problem = progress.problem
        if stand_in is None and now_s >= progress.next_creation_s:
            problem = await self._create(proxy, route)
            progress.next_creation_s = now_s + CREATE_INTERVAL_S
            progress.has_dropped_requests = False
        elif stand_in is not None and stand_in.lacks_room and not progress.has_dropped_requests:
            # The waiting stand-in stays until its successor exists, because a LimitRange may refuse
            # the successor. A platform may also raise the requests again, so create only one.
            problem = await self._create(proxy, route, has_requests=False)
            progress.has_dropped_requests = not problem
            progress.next_diagnosis_s = now_s + DIAGNOSIS_INTERVAL_S
        elif stand_in is not None and now_s >= progress.next_diagnosis_s:
            problem = await diagnose_stand_in(self._context.cluster, self._namespace, stand_in)
            progress.next_diagnosis_s = now_s + DIAGNOSIS_INTERVAL_S
        if not problem and now_s - progress.since_s >= START_TIMEOUT_S:
            command = (
                format_describe_command(self._namespace, stand_in)
                if stand_in
                else f"kubectl get events --namespace {self._namespace}"
            )
            problem = f"its stand-in pod does not become ready. For details, run: {command}"
        if problem != progress.problem:
            progress.problem = problem
            self._changed(uid)
        due_s = progress.next_diagnosis_s if stand_in else progress.next_creation_s
        return max(due_s - now_s, 0.0)

    async def _create(self, proxy: Pod, route: StandInRoute, *, has_requests: bool = True) -> str:
        """Create a stand-in, and return the explanation if the API server refuses it."""
        uid, namespace = proxy.metadata.uid, self._context.namespaces.get(self._namespace)
        if namespace is None:
            return (
                f"the namespace {self._namespace} for its stand-in pod does not exist. "
                f"Run `mcs install` or `helm upgrade` again"
            )
        # The name is predictable, so that a repeated request cannot create a second stand-in.
        taken = {stand_in.name for stand_in in self._stand_ins.list_for_proxy(uid)}
        names = (format_stand_in_name(proxy, number) for number in itertools.count())
        build = functools.partial(
            build_stand_in_manifest,
            next(name for name in names if name not in taken),
            uid,
            route,
            self._keys,
            image=self._image,
            mcs_namespace=self._context.settings.lease.namespace,
            namespace_uid=namespace.metadata.uid,
            relay_spec=self._relays.get_newest_spec(),
        )
        choices = itertools.product((True, False) if has_requests else (False,), (True, False))
        try:
            await self._create_first_allowed(
                [build(has_requests=each, has_priority=priority) for each, priority in choices]
            )
        except ClusterError as error:
            return (
                f"the API server refuses its stand-in pod. Check the quotas and admission policies "
                f"of the namespace {self._namespace}: {error}"
            )
        return ""

    async def _create_first_allowed(self, manifests: list[Json]) -> None:
        """Create the first pod that no quota or policy forbids, or raise the first refusal."""
        refusals: list[ClusterError] = []
        for manifest in manifests:
            try:
                with contextlib.suppress(AlreadyExists):
                    await self._context.cluster.create(PODS, manifest, namespace=self._namespace)
            except (Forbidden, Invalid) as error:
                refusals.append(error)
                continue
            if refusals:
                _logger.warning("a stand-in runs without its priority or requests: %s", refusals[0])
            return
        raise refusals[0]

    async def _request_cpu(self, stand_in: StandIn) -> None:
        """Resize a stand-in that has started without requests.

        The kubelet defers the resize until the node has room. kube-scheduler counts the new request
        at once, so no waiting pod takes that room.
        """
        now_s = self._context.clock.monotonic()
        refused_uid, retry_s = self._refused_resizes.get(stand_in.proxy, ("", 0.0))
        if refused_uid == stand_in.uid and now_s < retry_s:
            return
        try:
            await self._context.cluster.patch(
                PODS,
                stand_in.name,
                build_cpu_request_patch(stand_in),
                namespace=self._namespace,
                subresource=RESIZE_SUBRESOURCE,
                type=Patch.STRATEGIC,
            )
        except (Forbidden, Invalid, NotFound, Conflict) as error:
            self._refused_resizes[stand_in.proxy] = stand_in.uid, now_s + RESIZE_RETRY_S
            _logger.info(
                "stand-in %s keeps running without a CPU request: %s", stand_in.name, error
            )

    async def _update(self, stand_in: StandIn, route: StandInRoute) -> None:
        patch = build_route_patch(stand_in, route, self._keys)
        # These errors mean that the cache is stale. The next watch event causes another attempt.
        with contextlib.suppress(NotFound, Conflict):
            await self._context.cluster.patch(PODS, stand_in.name, patch, namespace=self._namespace)

    async def _delete(self, stand_in: StandIn) -> None:
        if not stand_in.is_terminating:
            with contextlib.suppress(NotFound, Conflict):
                await self._context.cluster.delete(
                    PODS,
                    stand_in.name,
                    namespace=self._namespace,
                    uid=stand_in.uid,
                    grace_s=DELETION_GRACE_S,
                )


def _get_target(proxy: Pod) -> str:
    """Return the cluster to whose virtual node a proxy is bound, or "" if it is not bound."""
    node = proxy.spec.node_name or ""
    return node.removeprefix(VIRTUAL_NODE_PREFIX) if is_virtual_node_name(node) else ""


def _find_service_problem(service: CachedService, proxy: Pod, stand_in: StandIn | None) -> str:
    """Return why a Service cannot use a stand-in even when that stand-in is ready, or ""."""
    if has_only_unforwarded_protocols(service.spec):
        return "mcs forwards only TCP, and the Service has no TCP port. Run the pod in this cluster"
    if READINESS_PORT in list_target_ports(proxy, [service.spec]):
        return f"stand-in pods reserve port {READINESS_PORT}. Use another target port"
    return find_routing_problem(service.routing, stand_in.addresses if stand_in else ())
