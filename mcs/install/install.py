"""The implementation of `mcs install`, which installs, repairs or upgrades mcs in clusters."""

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
from mcs.install.checks.check import CheckSeverity
from mcs.install.checks.collectors.preflight import run_preflight_checks
from mcs.install.kind_images import load_image_into_kind
from mcs.install.members import wait_for_clusters_to_join
from mcs.install.nats import (
    create_streams,
    find_cluster_hosting_nats,
    install_nats_server,
    use_existing_nats_server,
)
from mcs.install.ownership import check_no_foreign_owners, create_namespaces
from mcs.install.plan import InstallOptions, annotate_image_id, build_cluster_manifests
from mcs.install.rollouts import wait_for_workloads
from mcs.install.sites import NAMESPACE, InstallationSite, connect_to_clusters
from mcs.install.smoke_test import run_test_pods
from mcs.install.waiting import InstallProgress
from mcs.kubernetes.json_data import Json

_PLACEHOLDER_URL: Final = "tls://ADDRESS:4222"


class _Layout(NamedTuple):
    """The clusters in which NATS, the scheduler and the web UI are installed.

    Attributes:
        server: The cluster that runs NATS, or None if NATS runs outside the given clusters.
        scheduler: The cluster that runs the scheduler, or None if it runs outside them.
        ui_sites: The clusters that run the web UI.
    """

    server: InstallationSite | None
    scheduler: InstallationSite | None
    ui_sites: Sequence[InstallationSite] = ()


async def install(
    options: InstallOptions, folder: CredentialsFolder, progress: InstallProgress
) -> None:
    """Install mcs in the given clusters, and verify the installation with test pods.

    This is idempotent: objects that are already correct are not changed.

    Raises:
        NotReady: A component cannot be installed or does not start. The message gives a remedy.
        BadSettings, BadName: The options are invalid. See `connect_to_clusters` and
            `use_existing_nats_server`.
        ClusterError, LogError: A request to an API server or to NATS failed.
    """
    async with connect_to_clusters(options.clusters, target_only=options.target_only) as sites:
        layout = await _choose_layout(sites, folder, options)
        names = [site.name for site in sites]
        planned = _build_objects_by_cluster(sites, layout, options, folder)
        async with asyncio.TaskGroup() as tasks:
            for site in sites:
                tasks.create_task(_check_site(site, planned[site.name], progress))
        async with asyncio.TaskGroup() as tasks:
            loading = [
                tasks.create_task(load_image_into_kind(each, options.image, progress))
                for each in sites
            ]
        images = {site.name: task.result() for site, task in zip(sites, loading, strict=True)}
        if layout.server:
            await install_nats_server(layout.server, folder, names, progress)
        else:
            await use_existing_nats_server(folder, names, progress)
        await create_streams(folder, progress)
        # The manifests contain the URL of NATS, which might have been unknown until the NATS server
        # was installed above. Build the manifests again with the final URL.
        planned = _build_objects_by_cluster(sites, layout, options, folder)
        async with asyncio.TaskGroup() as tasks:
            for site in sites:
                members = [NatsMember(NatsRole.CLUSTER, site.name)]
                if site is layout.scheduler:
                    members.append(NatsMember(NatsRole.SCHEDULER, DEFAULT_MEMBER_NAME))
                if site in layout.ui_sites:
                    members.append(NatsMember(NatsRole.AUDITOR, DEFAULT_MEMBER_NAME))
                secrets = [folder.read_member_secret(member) for member in members]
                objects = annotate_image_id(planned[site.name], images[site.name])
                tasks.create_task(_install_site(site, options, objects, secrets, progress))
        await wait_for_clusters_to_join(sites, folder, progress)
        await run_test_pods(sites, options.image, progress)
        for site in layout.ui_sites:
            scope = ("--context", site.context, "--namespace", NAMESPACE)
            forward = shlex.join(
                ["kubectl", *scope, "port-forward", f"deployment/{UI_APP}", "8440"]
            )
            progress.done(
                f"To open the web UI of {site.name} at http://127.0.0.1:8440, run: {forward}"
            )


async def render_install_manifests(options: InstallOptions, folder: CredentialsFolder) -> str:
    """Return the manifests that `install` would apply as YAML, except for Secrets.

    Raises:
        BadSettings, BadName, ClusterError: The clusters cannot be opened. See
            `connect_to_clusters`.
    """
    async with connect_to_clusters(options.clusters, target_only=options.target_only) as sites:
        layout = await _choose_layout(sites, folder, options)
        objects = _build_objects_by_cluster(sites, layout, options, folder)
        if layout.server:
            objects[layout.server.name][:0] = build_nats_objects(exposed=True)
        return "".join(
            f"# For {site.context}, which is called {site.name}\n{to_yaml(objects[site.name])}"
            for site in sites
        )


async def _choose_layout(
    sites: Sequence[InstallationSite], folder: CredentialsFolder, options: InstallOptions
) -> _Layout:
    """Choose the clusters for NATS, the scheduler and the web UI.

    Existing components stay where they are. New components go to the first cluster, but NATS is not
    installed if the credentials folder belongs to another server.
    """
    server = scheduler = await find_cluster_hosting_nats(sites)
    if server is None and folder.exists():
        # NATS runs outside the given clusters. If the credentials folder names a kubeconfig
        # context, `mcs install` installed NATS and a scheduler in that cluster earlier, and no new
        # scheduler is needed. Otherwise, the scheduler goes to the first cluster.
        scheduler = None if folder.server_kube_context else sites[0]
    elif server is None:
        server = scheduler = sites[0]
    ui_sites = [site for site in sites if site.ui]
    if options.ui and not ui_sites:
        ui_sites = [scheduler or sites[0]]
    return _Layout(server, scheduler, ui_sites)


def _build_objects_by_cluster(
    sites: Sequence[InstallationSite],
    layout: _Layout,
    options: InstallOptions,
    folder: CredentialsFolder,
) -> dict[str, list[Json]]:
    """Return the objects to apply to each cluster, by cluster name."""
    members = folder.list_members() if folder.exists() else {}
    known = {member.name for member in members if member.role is NatsRole.CLUSTER}
    known |= {site.name for site in sites}
    url = folder.url if folder.exists() else _PLACEHOLDER_URL
    return {
        site.name: build_cluster_manifests(
            site,
            options,
            url=url,
            scheduler=site is layout.scheduler,
            ui=site in layout.ui_sites,
            known=sorted(known),
        )
        for site in sites
    }


async def _check_site(
    site: InstallationSite, objects: Sequence[Json], progress: InstallProgress
) -> None:
    """Check that `objects` can be applied to a cluster and belong to no other controller.

    Raises:
        NotReady: A check failed.
    """
    results = await run_preflight_checks(site.api, SystemClock(), objects, context=site.context)
    problems = [problem for result in results for problem in result.problems]
    text = "\n".join(f"{site.name}: {each.text}\n  {each.remedy}" for each in problems)
    if any(result.level is CheckSeverity.ERROR for result in results):
        raise NotReady(text)
    await check_no_foreign_owners(site, objects)
    if text:
        progress.warn(text)
    progress.done(f"{site.name} passed the preflight checks")


async def _install_site(
    site: InstallationSite,
    options: InstallOptions,
    objects: Sequence[Json],
    secrets: Sequence[Json],
    progress: InstallProgress,
) -> None:
    await create_namespaces(site, [*options.open, *options.shared])
    namespaces = [each for each in objects if each["kind"] == "Namespace"]
    await site.apply([*namespaces, *secrets, *objects])
    await wait_for_workloads(site, objects, progress)
    progress.done(f"mcs runs in {site.name}")
