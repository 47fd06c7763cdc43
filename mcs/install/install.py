"""Installs mcs in clusters, or repairs and upgrades it there: the work of ``mcs install``."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Sequence
from typing import Final, NamedTuple

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.process.clock import SystemClock
from mcs.deployment.manifests import UI_APP, to_yaml
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_objects import build_nats_objects
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.errors import NotReady
from mcs.install.checks.check import Level
from mcs.install.checks.collectors.preflight import preflight
from mcs.install.kind_images import load_image
from mcs.install.members import wait_for_members
from mcs.install.nats import create_streams, find_server, install_server, use_server
from mcs.install.ownership import check_owners, create_namespaces
from mcs.install.plan import InstallOptions, objects_of, with_image
from mcs.install.rollouts import wait_for_workloads
from mcs.install.sites import NAMESPACE, Site, open_sites
from mcs.install.trial import run_pods
from mcs.install.waiting import Steps
from mcs.kubernetes.json_data import Json

_UNKNOWN: Final = "tls://ADDRESS:4222"


class _Layout(NamedTuple):
    """Which cluster has NATS, and which one the scheduler; None: another one. ``pages``: those with
    the page of `mcs ui`.
    """

    server: Site | None
    scheduler: Site | None
    pages: Sequence[Site] = ()


async def install(options: InstallOptions, folder: CredentialsFolder, steps: Steps) -> None:
    """Install everything, and run a pod of each cluster in another one. What is right already stays
    as it is.

    Raises:
        NotReady: something cannot be installed or does not run; the message names the remedy.
        BadSettings, BadName: see ``open_sites`` and ``use_server``.
        ClusterError, LogError: an API server or NATS failed.
    """
    async with open_sites(options.clusters) as sites:
        layout = await _layout(sites, folder, options)
        names = [site.name for site in sites]
        planned = _objects(sites, layout, options, folder)
        async with asyncio.TaskGroup() as tasks:
            for site in sites:
                tasks.create_task(_check(site, planned[site.name], steps))
        async with asyncio.TaskGroup() as tasks:
            loading = [tasks.create_task(load_image(each, options.image, steps)) for each in sites]
        images = {site.name: task.result() for site, task in zip(sites, loading, strict=True)}
        if layout.server:
            await install_server(layout.server, folder, names, steps)
        else:
            await use_server(folder, names, steps)
        await create_streams(folder, steps)
        planned = _objects(sites, layout, options, folder)
        async with asyncio.TaskGroup() as tasks:
            for site in sites:
                members = [NatsMember(NatsRole.CLUSTER, site.name)]
                if site is layout.scheduler:
                    members.append(NatsMember(NatsRole.SCHEDULER, DEFAULT_MEMBER_NAME))
                if site in layout.pages:
                    members.append(NatsMember(NatsRole.AUDITOR, DEFAULT_MEMBER_NAME))
                secrets = [folder.read_member_secret(member) for member in members]
                objects = with_image(planned[site.name], images[site.name])
                tasks.create_task(_install(site, options, objects, secrets, steps))
        await wait_for_members(sites, folder, steps)
        await run_pods(sites, options.image, steps)
        for site in layout.pages:
            place = ("--context", site.context, "--namespace", NAMESPACE)
            shown = shlex.join(["kubectl", *place, "port-forward", f"deployment/{UI_APP}", "8440"])
            steps.done(f"{site.name} has the page, at http://127.0.0.1:8440 during: {shown}")


async def dry_run(options: InstallOptions, folder: CredentialsFolder) -> str:
    """What ``install`` would apply, as YAML, but for Secrets. Changes nothing.

    Raises:
        BadSettings, BadName, ClusterError: see ``open_sites``.
    """
    async with open_sites(options.clusters) as sites:
        layout = await _layout(sites, folder, options)
        objects = _objects(sites, layout, options, folder)
        if layout.server:
            objects[layout.server.name][:0] = build_nats_objects(exposed=True)
        return "".join(
            f"# For {site.context}, which is called {site.name}\n{to_yaml(objects[site.name])}"
            for site in sites
        )


async def _layout(
    sites: Sequence[Site], folder: CredentialsFolder, options: InstallOptions
) -> _Layout:
    """Where things are already, or belong: in the first cluster, unless the folder has the
    credentials of another server.
    """
    server = scheduler = await find_server(sites)
    if server is None and folder.exists():
        # If `mcs install` made the server, there is a scheduler beside it.
        scheduler = None if folder.context else sites[0]
    elif server is None:
        server = scheduler = sites[0]
    pages = [site for site in sites if site.ui]
    if options.ui and not pages:
        pages = [scheduler or sites[0]]
    return _Layout(server, scheduler, pages)


def _objects(
    sites: Sequence[Site], layout: _Layout, options: InstallOptions, folder: CredentialsFolder
) -> dict[str, list[Json]]:
    """The objects of each cluster, by its name."""
    members = folder.list_members() if folder.exists() else {}
    known = {member.name for member in members if member.role is NatsRole.CLUSTER}
    known |= {site.name for site in sites}
    url = folder.url if folder.exists() else _UNKNOWN
    return {
        site.name: objects_of(
            site,
            options,
            url=url,
            scheduler=site is layout.scheduler,
            ui=site in layout.pages,
            known=sorted(known),
        )
        for site in sites
    }


async def _check(site: Site, objects: Sequence[Json], steps: Steps) -> None:
    """Check whether a cluster can take ``objects``. Raises NotReady."""
    results = await preflight(site.api, SystemClock(), objects, context=site.context)
    found = [problem for result in results for problem in result.problems]
    text = "\n".join(f"{site.name}: {each.text}\n  {each.remedy}" for each in found)
    if any(result.level is Level.ERROR for result in results):
        raise NotReady(text)
    await check_owners(site, objects)
    if text:
        steps.warn(text)
    steps.done(f"{site.name} can take mcs")


async def _install(
    site: Site,
    options: InstallOptions,
    objects: Sequence[Json],
    secrets: Sequence[Json],
    steps: Steps,
) -> None:
    await create_namespaces(site, options.open)
    namespaces = [each for each in objects if each["kind"] == "Namespace"]
    await site.apply([*namespaces, *secrets, *objects])
    await wait_for_workloads(site, objects, steps)
    steps.done(f"mcs runs in {site.name}")
