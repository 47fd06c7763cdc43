"""Sets up NATS for an installation, with a new server in a cluster or an existing server."""

from __future__ import annotations

import asyncio
import datetime as dt
import ipaddress
import time
from collections.abc import Iterable, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, suppress
from typing import Final
from urllib.parse import urlparse, urlsplit

from mcs.adapters.kubernetes.port_forward import build_port_forward_url
from mcs.adapters.nats.credentials import reload_tls_context
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.streams import compare_stream_configs, create_or_validate_streams
from mcs.adapters.nats.transports import close_transport, open_transport
from mcs.app.history import connect_history
from mcs.app.log_source import LogSource, open_nats
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_objects import NATS_SERVICE, SERVER_POD
from mcs.deployment.nats_server import (
    DEFAULT_MEMBER_NAME,
    PORT,
    SERVER_NAMESPACE,
    SERVER_SECRET,
    list_initial_members,
)
from mcs.deployment.permissions import AGENT_APP
from mcs.errors import (
    BadSettings,
    ClusterError,
    McsError,
    NotFound,
    NotReady,
    Unreachable,
)
from mcs.install.federation_identity import check_nats_host, compare_credentials
from mcs.install.nats_prerequisites import check_nats_load_balancer, check_nats_storage
from mcs.install.nats_reload import format_nats_update_instructions, reload_nats
from mcs.install.nats_rollout import apply_nats_server, plan_nats_objects, wait_for_reload
from mcs.install.nats_users import check_server_users
from mcs.install.ownership import describe_object_owner
from mcs.install.rollouts import read_last_warning
from mcs.install.sites import InstallationSite, connect_to_clusters
from mcs.install.waiting import POLL_S, InstallProgress, poll_until_ready
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import NODES, SERVICES, Service
from mcs.kubernetes.objects.service_address import (
    ServiceAddress,
    find_load_balancer_address,
    find_node_port_address,
    is_load_balancer_provisioning,
)
from mcs.ports import Patch
from mcs.query.history import History

# The seconds to wait for a load balancer controller to react to the new NATS Service, before
# falling back to a node port.
_LOAD_BALANCER_WAIT_S: Final = 5.0
_LOOPBACK_HOSTS: Final = {"127.0.0.1", "localhost", "::1"}
# The Namespace and Service of NATS are applied before its other objects, because the server's
# certificate must contain the Service's address.
_ADDRESS_KINDS: Final = ("Namespace", "Service")


async def find_cluster_hosting_nats(
    sites: Iterable[InstallationSite], *, includes_chart: bool = False
) -> InstallationSite | None:
    """Return the cluster in which mcs installed NATS, or None.

    A server that something else manages, such as the official Helm chart, does not count. The
    server of the mcs chart counts only if `includes_chart` is true.

    Raises:
        ClusterError: A request to an API server failed.
    """
    for site in sites:
        service = await _read_service(site)
        if service is None:
            continue
        is_own = (service.metadata.labels or {}).get("app.kubernetes.io/part-of") == "mcs"
        if not describe_object_owner(service.metadata) or (includes_chart and is_own):
            return site
    return None


async def _read_service(site: InstallationSite) -> Service | None:
    try:
        return await site.api.get(SERVICES, NATS_SERVICE, namespace=SERVER_NAMESPACE)
    except NotFound:
        return None


async def install_nats_server(
    site: InstallationSite,
    folder: CredentialsFolder,
    clusters: Sequence[InstallationSite],
    progress: InstallProgress,
    *,
    port: int | None = None,
    ui: bool = False,
) -> None:
    """Create or repair the NATS server in `site`, and create credentials for `clusters`.

    `port` changes the port of the Service, and `ui` adds the credentials of the web UI.
    If possible, the restart of a running server is postponed until `finish_nats_upgrade`.

    Raises:
        NotReady: The server does not start or gets no address.
        BadSettings: The folder cannot be used, or another tool manages NATS in this cluster.
        ClusterError: The API server rejected an object.
    """
    if (service := await _read_service(site)) and (
        manager := describe_object_owner(service.metadata)
    ):
        raise BadSettings(
            f"{site.name} has NATS in {SERVER_NAMESPACE} already, from {manager}: use it, with the "
            "credentials that `mcs nats init` made for it (--nats-dir)"
        )
    await check_nats_storage(site)
    if service and port:
        # Server-side apply would add a second port if another client has written the first one.
        change = [{"op": "replace", "path": "/spec/ports/0/port", "value": port}]
        await site.api.patch(
            SERVICES, NATS_SERVICE, change, namespace=SERVER_NAMESPACE, type=Patch.JSON
        )
    objects, kept = await plan_nats_objects(site, port=port)
    for note in kept:
        progress.done(note)
    await site.apply(each for each in objects if each["kind"] in _ADDRESS_KINDS)
    newcomers = [each for each in clusters if AGENT_APP not in each.deployments]
    stored = await site.read_if_exists(SERVICES, NATS_SERVICE, SERVER_NAMESPACE)
    check_nats_load_balancer(site, stored, newcomers, progress)
    address = await _wait_for_address(site, folder, progress)
    if port and address.port != port:
        progress.warn(f"{site.name} has no load balancer, so NATS uses the port {address.port}")
    names = [each.name for each in clusters]
    previous_url = folder.url if folder.exists() else ""
    url = choose_nats_address(folder, address, port)
    hosts = [url.host, address.host, *folder.list_server_hosts()]
    folder.update(
        _now(), add=_list_needed_members(folder, names, ui=ui), server_hosts=hosts, port=url.port
    )
    folder.save_service_host(address.host)
    if folder.url != previous_url and (others := sorted({*folder.list_clusters()} - {*names})):
        progress.warn(f"NATS has a new address, so run `mcs install` for {', '.join(others)} too")
    if not previous_url:
        # Record the server's cluster before starting the server. After a failed start, the folder
        # would otherwise look as if `mcs nats init` had created it.
        folder.save_server_location(site.context, "")
    await apply_nats_server(site, folder, progress, postpone_restart=folder.url == previous_url)
    # If this machine cannot reach the server directly, commands use port forwarding instead.
    # A load balancer needs a moment to notice a restarted server, so try more than once.
    is_reachable = await _is_reachable(folder)
    if not is_reachable:
        await asyncio.sleep(POLL_S)
        is_reachable = await _is_reachable(folder)
    pod = build_port_forward_url(site.context, SERVER_NAMESPACE, SERVER_POD, PORT)
    folder.save_server_location(site.context, "" if is_reachable else pod)
    await wait_for_reload(folder, progress)
    progress.done(f"NATS runs in {site.name}, at {folder.url}")


def choose_nats_address(
    folder: CredentialsFolder, service: ServiceAddress, port: int | None = None
) -> ServiceAddress:
    """Return the address at which clients should connect to NATS.

    A host that the user chose with `mcs nats init --host` takes precedence over the address of the
    NATS Service.
    """
    url = urlsplit(folder.url if folder.exists() else "")
    if url.hostname is None or url.hostname in {
        *_LOOPBACK_HOSTS,
        service.host,
        folder.service_host,
    }:
        return service
    # Older folders do not record the Service's address. An IP address in them is most likely an
    # outdated address of the Service.
    if not folder.service_host and _is_ip_address(url.hostname):
        return service
    return ServiceAddress(url.hostname, service.port if port else url.port or PORT)


def _is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _list_needed_members(
    folder: CredentialsFolder, clusters: Sequence[str], *, ui: bool
) -> list[NatsMember]:
    """Return the NATS members for which `mcs install` must provide credentials.

    If the folder already exists, the auditor is included only if the web UI needs it, because an
    administrator may have removed that member on purpose.
    """
    members = list_initial_members(clusters)
    if ui or not folder.exists():
        return members
    return [each for each in members if each.role is not NatsRole.AUDITOR]


async def connect_to_nats_host(
    stack: AsyncExitStack, folder: CredentialsFolder
) -> InstallationSite:
    """Connect to the cluster in which `mcs install` deployed the NATS server of `folder`."""
    context = folder.server_kube_context
    try:
        (site,) = await stack.enter_async_context(connect_to_clusters([context]))
        await check_nats_host(site, folder)
    except (BadSettings, Unreachable) as error:
        raise type(error)(
            f"{error}\nAccording to {folder.path}, NATS runs in {context}. If that cluster is "
            "permanently gone, see docs/administration/backup.md"
        ) from error
    return site


async def check_folder_is_current(
    folder: CredentialsFolder, sites: Sequence[InstallationSite] = ()
) -> None:
    """Raise `BadSettings` if `folder` is an outdated copy, before a command changes anything.

    The NATS server is in one of `sites`, or else in the cluster that the folder names.
    """
    async with AsyncExitStack() as stack:
        server = await find_cluster_hosting_nats(sites)
        if server is None and folder.server_kube_context:
            # Some commands work without that cluster, and `apply_nats_server` repeats the check.
            with suppress(BadSettings, ClusterError):
                server = await connect_to_nats_host(stack, folder)
        if server and (await compare_credentials(server, folder)).get(SERVER_SECRET):
            await check_server_users(server, folder)


async def is_nats_host_missing(folder: CredentialsFolder) -> bool:
    """Return whether the context that ran NATS is unreachable, deleted or now another cluster."""
    try:
        async with AsyncExitStack() as stack:
            await connect_to_nats_host(stack, folder)
    except (BadSettings, ClusterError) as error:
        return isinstance(error, BadSettings | Unreachable)
    return False


async def update_nats_server(
    folder: CredentialsFolder, progress: InstallProgress, *, postpone_restart: bool = False
) -> None:
    """Update the NATS server that `mcs install` created with the members in `folder`.

    Raises:
        NotReady, BadSettings, ClusterError: See `install_nats_server`.
    """
    async with AsyncExitStack() as stack:
        host = await connect_to_nats_host(stack, folder)
        await apply_nats_server(host, folder, progress, postpone_restart=postpone_restart)
    await wait_for_reload(folder, progress)


async def use_existing_nats_server(
    folder: CredentialsFolder, clusters: Sequence[str], progress: InstallProgress, *, ui: bool
) -> None:
    """Create credentials for `clusters` on the existing NATS server that `folder` configures.

    Raises:
        BadSettings: The server has a loopback address, which pods cannot reach.
        NotReady: The server does not respond, or has not loaded the new members.
    """
    if urlsplit(folder.url).hostname in _LOOPBACK_HOSTS:
        raise BadSettings(
            f"pods cannot reach NATS at {folder.url}, the address in {folder.path}: set a "
            "reachable address with `mcs nats init --host`, or use another --nats-dir to install "
            "NATS"
        )
    folder.update(_now(), add=_list_needed_members(folder, clusters, ui=ui))
    if folder.server_kube_context:
        await update_nats_server(folder, progress, postpone_restart=True)
    else:
        try:
            await reload_nats(folder)
        except McsError as error:
            raise NotReady(
                f"{error}\n{format_nats_update_instructions(folder)}\n{folder.describe_fresh_start()}"
            ) from error
    progress.done(f"NATS is reachable at {folder.url}")


async def create_streams(folder: CredentialsFolder, progress: InstallProgress) -> None:
    """Create the log's streams if they are missing, and warn if their settings differ.

    Raises:
        NotReady: NATS is still unavailable after a minute.
        BadSettings: The credentials or the server cannot be used.
    """

    async def poll() -> str:
        async with open_nats(build_log_source(folder, NatsRole.ADMIN), name="mcs install") as log:
            await create_or_validate_streams(log)
            # Check whether the settings of the streams differ from those that mcs requires. The
            # number of replicas is not compared, because administrators are free to choose it.
            different = any((await compare_stream_configs(log)).values())
        if different:
            progress.warn("The streams in NATS differ from what mcs needs: see `mcs streams apply`")
        return ""

    await poll_until_ready(progress, "NATS", poll, limit_s=60.0)


def connect_as_operator(
    folder: CredentialsFolder, command: str = "mcs install"
) -> AbstractAsyncContextManager[History]:
    """Open the log with the operator's credentials. NATS shows `command` as the client's name."""
    return connect_history(build_log_source(folder, NatsRole.OPERATOR), name=command)


def build_log_source(folder: CredentialsFolder, role: NatsRole) -> LogSource:
    """Return the settings for connecting to the log with the default credentials of a NATS role."""
    return LogSource(nats_dir=str(folder.path), member=NatsMember(role, DEFAULT_MEMBER_NAME))


async def _wait_for_address(
    site: InstallationSite, folder: CredentialsFolder, progress: InstallProgress
) -> ServiceAddress:
    """Wait for the external address of NATS, and prefer a load balancer to a node port."""
    url = urlsplit(folder.url if folder.exists() else "")
    current = folder.service_host or url.hostname or ""
    fallback_at = time.monotonic() + (0.0 if current else _LOAD_BALANCER_WAIT_S)
    address: ServiceAddress | None = None

    async def poll() -> str:
        nonlocal address
        service = await site.api.read(SERVICES, NATS_SERVICE, namespace=SERVER_NAMESPACE)
        if get_dict(service, "spec").get("type") == "ClusterIP":
            # The administrator exposes NATS in another way, for example through a router.
            if url.hostname not in {None, *_LOOPBACK_HOSTS}:
                address = ServiceAddress(current, url.port or PORT)
            return ""
        address = find_load_balancer_address(service)
        if address is None and (
            is_load_balancer_provisioning(service) or time.monotonic() < fallback_at
        ):
            uid = str(get_dict(service, "metadata")["uid"])
            warning = await read_last_warning(site, SERVER_NAMESPACE, uid)
            return f"NATS has no load balancer yet{warning and f': {warning}'}"
        if address is None:
            address = find_node_port_address(service, (await site.api.list(NODES)).items, current)
        return "" if address else "no node has an address"

    await poll_until_ready(progress, site.name, poll)
    if address is None:
        raise NotReady(
            f"{site.name}: the Service of NATS has no external address: change its type to "
            "LoadBalancer, or set the address with `mcs nats init --host`"
        )
    return address


async def _is_reachable(folder: CredentialsFolder) -> bool:
    """Return whether this machine reaches the NATS server, directly or through an HTTP proxy."""
    url = urlparse(folder.url)
    login = folder.get_login(NatsMember(NatsRole.OPERATOR, DEFAULT_MEMBER_NAME))
    try:
        transport = await open_transport(
            url, reload_tls_context(login.credentials), url.hostname or ""
        )
    except OSError:
        return False
    await close_transport(transport)
    return True


def _now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)
