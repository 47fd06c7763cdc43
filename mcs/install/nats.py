"""NATS for an installation: a server in one of the clusters, or one that exists."""

from __future__ import annotations

import asyncio
import datetime as dt
import hashlib
import time
from collections.abc import Iterable, Sequence
from typing import Final
from urllib.parse import urlsplit

import msgspec

from mcs.adapters.kubernetes.port_forward import build_port_forward_url
from mcs.adapters.nats.credentials_folder import PORT, CredentialsFolder
from mcs.adapters.nats.streams import apply_streams, compare_streams
from mcs.app.log_source import LogSource, open_nats
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_objects import NATS_SERVICE, SERVER_POD, build_nats_objects
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME, SERVER_NAMESPACE, list_initial_members
from mcs.errors import BadSettings, LogError, McsError, NotFound, NotReady
from mcs.install.nats_reload import how_to_update, reload_nats
from mcs.install.ownership import owner
from mcs.install.rollouts import wait_for_workloads
from mcs.install.sites import Site, open_sites
from mcs.install.waiting import Steps, wait
from mcs.kubernetes.kinds import NODES, SERVICES, Service
from mcs.kubernetes.objects.service_address import (
    ServiceAddress,
    find_load_balancer_address,
    find_node_port_address,
    is_load_balancer_coming,
)

_NOTICED_S: Final = 5.0  # for a controller of load balancers to notice a Service
_CONNECT_S: Final = 3.0
_OWN: Final = ("Namespace", "Service")  # what gives the server its address


async def find_server(sites: Iterable[Site]) -> Site | None:
    """The cluster where mcs put NATS, not the official Helm chart. Raises ClusterError."""
    for site in sites:
        found = await _service(site)
        if found is not None and not owner(found.metadata):
            return site
    return None


async def _service(site: Site) -> Service | None:
    try:
        return await site.api.get(SERVICES, NATS_SERVICE, namespace=SERVER_NAMESPACE)
    except NotFound:
        return None


async def install_server(
    home: Site, folder: CredentialsFolder, clusters: Sequence[str], steps: Steps
) -> None:
    """Create or repair the server in ``home``, and credentials for ``clusters``.

    Raises:
        NotReady: the server does not start, or has no address.
        BadSettings: the folder cannot be used.
        ClusterError: the API server refuses an object.
    """
    if (there := await _service(home)) and (manager := owner(there.metadata)):
        raise BadSettings(
            f"{home.name} has NATS in {SERVER_NAMESPACE} already, from {manager}: use it, with the "
            "credentials that `mcs nats init` made for it (--nats-dir)"
        )
    objects = build_nats_objects(exposed=True)
    await home.apply(each for each in objects if each["kind"] in _OWN)
    host, port = await _address(home, folder, steps)
    folder.update(_now(), add=list_initial_members(clusters), server_hosts=[host], port=port)
    await _start_server(home, folder, steps)
    near = await _answers(folder.url)
    pod = build_port_forward_url(home.context, SERVER_NAMESPACE, SERVER_POD, PORT)
    folder.save_server_location(home.context, "" if near else pod)
    await _confirm(folder, steps)
    steps.done(f"NATS runs in {home.name}, at {folder.url}")


async def update_server(folder: CredentialsFolder, steps: Steps) -> None:
    """Give the server that `mcs install` created the members that ``folder`` has now. Raises like
    ``install_server``.
    """
    async with open_sites([folder.context]) as (home,):
        await _start_server(home, folder, steps)
    await _confirm(folder, steps)


async def _start_server(home: Site, folder: CredentialsFolder, steps: Steps) -> None:
    secret = folder.read_server_secret()
    digest = hashlib.sha256(msgspec.json.encode(secret, order="sorted")).hexdigest()
    objects = build_nats_objects(exposed=True, checksum=digest)
    await home.apply([secret, *objects])
    await wait_for_workloads(home, objects, steps)


async def _confirm(folder: CredentialsFolder, steps: Steps) -> None:
    """Wait until the server knows all members, and no others. Raises NotReady."""

    async def look() -> str:
        try:
            await reload_nats(folder)
        except (BadSettings, LogError) as error:
            return str(error)
        return ""

    await wait(steps, "NATS", look, limit_s=60.0)


async def use_server(folder: CredentialsFolder, clusters: Sequence[str], steps: Steps) -> None:
    """Make credentials for ``clusters`` at the existing server of ``folder``.

    Raises:
        BadSettings: pods cannot reach its address.
        NotReady: the server does not answer, or does not know the new members.
    """
    if urlsplit(folder.url).hostname in {"127.0.0.1", "localhost", "::1"}:
        raise BadSettings(
            f"pods cannot reach NATS at {folder.url}, the address in {folder.path}: give the one "
            "that they use, with `mcs nats init --host`, or use another --nats-dir to install NATS"
        )
    folder.update(_now(), add=list_initial_members(clusters))
    if folder.context:
        await update_server(folder, steps)
    else:
        try:
            await reload_nats(folder)
        except McsError as error:
            raise NotReady(f"{error}\n{how_to_update(folder)}") from error
    steps.done(f"NATS answers at {folder.url}")


async def create_streams(folder: CredentialsFolder, steps: Steps) -> None:
    """Create the log's streams if they are missing. Raises NotReady, BadSettings."""

    async def look() -> str:
        async with open_nats(source(folder, NatsRole.ADMIN), name="mcs install") as log:
            await apply_streams(log)
            different = any((await compare_streams(log)).values())  # whatever their replicas
        if different:
            steps.warn("The streams in NATS differ from what mcs needs: see `mcs streams apply`")
        return ""

    await wait(steps, "NATS", look, limit_s=60.0)


def source(folder: CredentialsFolder, role: NatsRole) -> LogSource:
    """The log, for the folder's member of this role."""
    return LogSource(nats_dir=str(folder.path), member=NatsMember(role, DEFAULT_MEMBER_NAME))


async def _address(home: Site, folder: CredentialsFolder, steps: Steps) -> ServiceAddress:
    """Where all clusters reach the Service: at its load balancer, else at a node."""
    current = urlsplit(folder.url).hostname or "" if folder.exists() else ""
    noticed = time.monotonic() + (0.0 if current else _NOTICED_S)
    found: ServiceAddress | None = None

    async def look() -> str:
        nonlocal found
        service = await home.api.read(SERVICES, NATS_SERVICE, namespace=SERVER_NAMESPACE)
        found = find_load_balancer_address(service)
        if found is None and (is_load_balancer_coming(service) or time.monotonic() < noticed):
            return "NATS has no load balancer yet"
        if found is None:
            found = find_node_port_address(service, (await home.api.list(NODES)).items, current)
        return "" if found else "no node has an address"

    await wait(steps, home.name, look)
    if found is None:
        raise NotReady(f"{home.name}: the Service of NATS has no address")
    return found


async def _answers(url: str) -> bool:
    """Whether this machine reaches a server."""
    place = urlsplit(url)
    try:
        async with asyncio.timeout(_CONNECT_S):
            _, writer = await asyncio.open_connection(place.hostname, place.port)
    except OSError:  # TimeoutError is one
        return False
    writer.close()
    return True


def _now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)
