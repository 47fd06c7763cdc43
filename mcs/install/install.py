"""The implementation of `mcs install`, which installs, repairs or upgrades mcs in clusters."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.process.clock import SystemClock
from mcs.admission.policies import ADMISSION_API
from mcs.deployment.manifests import SCHEDULER_APP, UI_APP, to_yaml
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.placement_queries import is_query_binding
from mcs.deployment.settings_variables import merge_policy_values
from mcs.deployment.values.trees import find_value
from mcs.errors import Busy, ClusterError, NotReady, Unreachable
from mcs.install.changes import compare_settings
from mcs.install.checks.check import CheckSeverity
from mcs.install.checks.collectors.installation import read_switch
from mcs.install.checks.collectors.preflight import run_preflight_checks
from mcs.install.checks.off_switch import format_switch_command
from mcs.install.federation_identity import check_federation
from mcs.install.hold_lists import remove_outdated_hold_lists
from mcs.install.kept_access import (
    describe_missing_query_binding,
    keep_namespace_access,
    keep_query_access,
)
from mcs.install.kept_fields import keep_changed_fields
from mcs.install.kept_settings import choose_image
from mcs.install.kind_images import load_image_into_kind
from mcs.install.layout import InstallLayout, choose_layout
from mcs.install.members import wait_for_clusters_to_join
from mcs.install.nats import (
    check_folder_is_current,
    create_streams,
    install_nats_server,
    use_existing_nats_server,
)
from mcs.install.nats_rollout import plan_nats_objects
from mcs.install.nats_upgrade import finish_nats_upgrade
from mcs.install.option_checks import (
    check_nats_port,
    check_proxy_secret,
    list_option_warnings,
    resolve_edited_clusters,
)
from mcs.install.ownership import check_no_foreign_owners, create_namespaces
from mcs.install.plan import InstallOptions, annotate_image_id, build_cluster_manifests
from mcs.install.platform_warnings import warn_about_platforms_afterwards
from mcs.install.rollouts import wait_for_replaced_pods, wait_for_workloads
from mcs.install.schema_change import (
    SchedulerVariables,
    collect_scheduler_variables,
    get_held_schema,
    review_schema_change,
)
from mcs.install.shared_storage import grant_storage, plan_storage_grant
from mcs.install.site_values import (
    apply_values_to_sites,
    delete_objects,
    describe_object,
    list_obsolete_objects,
    remove_obsolete_virtual_nodes,
)
from mcs.install.sites import NAMESPACE, InstallationSite, connect_to_clusters
from mcs.install.smoke_test import run_test_pods
from mcs.install.waiting import InstallProgress
from mcs.kubernetes.json_data import Json, get_dict
from mcs.names import Keys
from mcs.text.styled_text import replace_control_characters

_PLACEHOLDER_URL: Final = "tls://ADDRESS:4222"


class _SitePlan(NamedTuple):
    """The manifests that `mcs install` will apply to one cluster, and messages for the user.

    Attributes:
        objects: The manifests.
        kept: Messages about manual changes that the manifests preserve.
        warnings: Messages about access that is not granted, for example because it was revoked.
        obsolete: The objects to delete, because a value turns them off.
    """

    objects: list[Json]
    kept: list[str]
    warnings: list[str]
    obsolete: list[Json]


async def install(
    options: InstallOptions,
    folder: CredentialsFolder,
    progress: InstallProgress,
    confirm_join: Callable[[Sequence[InstallationSite]], None] = lambda _: None,
) -> None:
    """Install mcs in the given clusters, and verify the installation with test pods.

    This is idempotent: objects that are already correct are not changed. Installed settings that
    the options do not name are kept.

    If the folder already has a federation that contains none of these clusters, `confirm_join` is
    called before anything changes. It raises an exception to stop the installation.

    Raises:
        NotReady: A component cannot be installed or does not start. The message gives a remedy.
        BadSettings, BadName: The options are invalid, or do not suit the clusters.
        ClusterError, LogError: A request to an API server or to NATS failed.
    """
    async with connect_to_clusters(options.clusters, target_only=options.target_only) as found:
        sites = await apply_values_to_sites(found, options)
        options = _resolve_options(options, sites)
        await check_folder_is_current(folder, sites)
        if await check_federation(sites, folder):
            confirm_join(sites)
        earlier = folder.list_clusters()
        layout, planned = await _plan(found, sites, options, folder, earlier)
        for warning in await _list_plan_warnings(planned, sites, options, folder):
            progress.warn(warning)
        async with asyncio.TaskGroup() as tasks:
            for site in sites:
                tasks.create_task(_check_site(site, planned[site.name].objects, progress))
        images = {site.name: options.image or choose_image(site, sites) for site in sites}
        image_ids = await _load_images(sites, images, progress)
        members = [site for site in sites if site.has_agent]
        await _prepare_nats(members, layout, options, folder, progress)
        # The manifests depend on the URL of NATS and on the policy in the event log. Both might
        # have been unknown until NATS was set up above, so build the manifests again.
        layout, planned = await _plan(found, sites, options, folder, earlier)
        async with asyncio.TaskGroup() as tasks:
            for site in sites:
                for note in planned[site.name].kept:
                    progress.done(note)
                for warning in planned[site.name].warnings:
                    progress.warn(warning)
                secrets = _read_secrets(site, layout, folder)
                objects = annotate_image_id(planned[site.name].objects, image_ids[site.name])
                plan = planned[site.name]._replace(objects=objects)
                tasks.create_task(_install_site(site, options, plan, secrets, progress))
        await finish_nats_upgrade(layout.server, members, folder, progress)
        for site in members if options.share_storage else ():
            await grant_storage(site, _list_known_clusters(sites, folder), progress)
        held = max(map(get_held_schema, _collect_schedulers(planned).values()), default=0)
        cordoned = await wait_for_clusters_to_join(members, folder, progress, options.policy, held)
        tested = await _omit_switched_off(_omit_untestable(members, cordoned, progress), progress)
        async with warn_about_platforms_afterwards(members, progress):
            await run_test_pods(tested, images, progress)
        for site in layout.ui_sites:
            progress.done(_describe_ui_access(site))


async def _list_plan_warnings(
    planned: Mapping[str, _SitePlan],
    sites: Sequence[InstallationSite],
    options: InstallOptions,
    folder: CredentialsFolder,
) -> list[str]:
    """Return the warnings that the user must see before anything changes.

    Raises:
        BadSettings: A scheduler cannot hold the event schema that its settings name.
    """
    schema_warnings = await review_schema_change(
        _collect_schedulers(planned),
        folder,
        is_installed=any(SCHEDULER_APP in site.deployments for site in sites),
        shares_storage=options.share_storage,
    )
    return [
        *list_option_warnings(options, sites, _list_known_clusters(sites, folder)),
        *schema_warnings,
    ]


def _collect_schedulers(planned: Mapping[str, _SitePlan]) -> SchedulerVariables:
    return collect_scheduler_variables({name: plan.objects for name, plan in planned.items()})


async def _prepare_nats(
    members: Sequence[InstallationSite],
    layout: InstallLayout,
    options: InstallOptions,
    folder: CredentialsFolder,
    progress: InstallProgress,
) -> None:
    """Ensure that NATS runs, has the streams, and accepts the credentials of `members`."""
    has_ui = bool(layout.ui_sites)
    if layout.server:
        await install_nats_server(
            layout.server, folder, members, progress, port=options.nats_port, ui=has_ui
        )
    else:
        names = [site.name for site in members]
        await use_existing_nats_server(folder, names, progress, ui=has_ui)
    await create_streams(folder, progress)


def _omit_untestable(
    sites: Sequence[InstallationSite], cordoned: set[str], progress: InstallProgress
) -> list[InstallationSite]:
    remaining = []
    for site in sites:
        if site.name in cordoned:
            progress.warn(f"{site.name} is cordoned, so it gets no test pod")
        elif find_value(site.values, "pod.imagePullSecrets"):
            # A test pod with that Secret would send the registry's credentials to another cluster.
            progress.warn(f"{site.name} needs an image pull Secret, so it gets no test pod")
        else:
            remaining.append(site)
    return remaining


def _describe_ui_access(site: InstallationSite) -> str:
    scope = ("--context", site.context, "--namespace", NAMESPACE)
    forward = shlex.join(["kubectl", *scope, "port-forward", f"deployment/{UI_APP}", "8440"])
    return f"To open the web UI of {site.name} at http://127.0.0.1:8440, run: {forward}"


async def render_install_manifests(options: InstallOptions, folder: CredentialsFolder) -> str:
    """Return the manifests that `install` would apply as YAML, except for Secrets.

    Comments at the end list the settings of each cluster, and how they would change.

    Raises:
        BadSettings, BadName: The options are invalid, or do not suit the clusters.
        ClusterError: A request to an API server failed.
    """
    async with connect_to_clusters(options.clusters, target_only=options.target_only) as found:
        sites = await apply_values_to_sites(found, options)
        options = _resolve_options(options, sites)
        await check_folder_is_current(folder, sites)
        joins = await check_federation(sites, folder)
        layout, planned = await _plan(found, sites, options, folder, folder.list_clusters())
        objects = {name: each.objects for name, each in planned.items()}
        kept = [note for each in planned.values() for note in each.kept]
        if layout.server:
            nats, notes = await plan_nats_objects(layout.server, port=options.nats_port)
            objects[layout.server.name][:0] = nats
            kept += notes
        withheld = [warning for each in planned.values() for warning in each.warnings]
        for site in sites if options.share_storage else ():
            grant = await plan_storage_grant(site, _list_known_clusters(sites, folder))
            kept += grant.notes
            withheld += grant.warnings
    if joins:
        kept.append(f"The clusters join the federation of {', '.join(folder.list_clusters())}")
    settings = [each for site in sites for each in compare_settings(site, objects[site.name])]
    warnings = await _list_plan_warnings(planned, sites, options, folder)
    # The changes come last, where they stay on the screen after the manifests have scrolled past.
    plan = [
        "Plan (nothing was changed):",
        *(each.describe() for each in sorted(settings, key=lambda each: each.is_change)),
        *kept,
        *(
            f"{name}: delete {describe_object(each)}"
            for name in planned
            for each in planned[name].obsolete
        ),
        *(f"Warning: {warning}" for warning in (*withheld, *warnings)),
    ]
    manifests = "".join(
        f"# For {site.context}, which is called {site.name}\n{to_yaml(objects[site.name])}"
        for site in sites
    )
    return manifests + "".join(f"# {replace_control_characters(line)}\n" for line in plan)


async def _omit_switched_off(
    sites: Sequence[InstallationSite], progress: InstallProgress
) -> list[InstallationSite]:
    """Return the clusters in which mcs is switched on, and warn about the other clusters."""
    remaining = []
    for site in sites:
        if await read_switch(site.api, NAMESPACE, Keys(site.domain)):
            command = format_switch_command("on", [site.context], NAMESPACE)
            progress.warn(f"mcs stays switched off in {site.name} until you run: {command}")
        else:
            remaining.append(site)
    return remaining


async def _plan(
    found: Sequence[InstallationSite],
    sites: Sequence[InstallationSite],
    options: InstallOptions,
    folder: CredentialsFolder,
    earlier_clusters: Sequence[str],
) -> tuple[InstallLayout, dict[str, _SitePlan]]:
    """Choose where NATS, the scheduler and the web UI run, and build each cluster's manifests.

    `found` has the same clusters as `sites`, without the values of this command.
    """
    layout = await choose_layout(sites, folder, options)
    check_nats_port(options.nats_port, layout.server, sites, folder)
    defaults = _build_objects_by_cluster(sites, layout, options, folder)
    plans = {}
    for before, site in zip(found, sites, strict=True):
        if options.proxy_secret:
            await check_proxy_secret(site, options.proxy_secret)
        objects, kept = await keep_changed_fields(site, defaults[site.name])
        warnings = await keep_query_access(site, objects, options.query_groups)
        for name in sorted({*options.open, *options.shared}) if site.has_agent else ():
            warnings += await keep_namespace_access(site, objects, name, earlier_clusters)
        obsolete = list_obsolete_objects(before, defaults[site.name]) if options.values else []
        plans[site.name] = _SitePlan(objects, kept, warnings, obsolete)
    return layout, plans


def _resolve_options(options: InstallOptions, sites: Sequence[InstallationSite]) -> InstallOptions:
    return msgspec.structs.replace(
        options,
        open=sorted({*options.open}),
        shared=sorted({*options.shared}),
        edits=resolve_edited_clusters(options.edits, sites),
    )


def _list_known_clusters(sites: Sequence[InstallationSite], folder: CredentialsFolder) -> list[str]:
    """Return the names of the given clusters and of all clusters that have NATS credentials."""
    return sorted({*folder.list_clusters(), *(site.name for site in sites if site.has_agent)})


def _build_objects_by_cluster(
    sites: Sequence[InstallationSite],
    layout: InstallLayout,
    options: InstallOptions,
    folder: CredentialsFolder,
) -> dict[str, list[Json]]:
    """Return the objects to apply to each cluster, by cluster name."""
    known = _list_known_clusters(sites, folder)
    url = folder.url if folder.exists() else _PLACEHOLDER_URL
    for_new_scheduler = msgspec.structs.replace(
        options, policy=merge_policy_values(layout.recorded_policy, options.policy)
    )
    return {
        site.name: build_cluster_manifests(
            site,
            options if SCHEDULER_APP in site.deployments else for_new_scheduler,
            url=url,
            scheduler=site in layout.schedulers,
            ui=site in layout.ui_sites,
            known=known,
            sites=sites,
        )
        for site in sites
    }


async def _load_images(
    sites: Sequence[InstallationSite], images: Mapping[str, str], progress: InstallProgress
) -> dict[str, str]:
    """Load local images into kind clusters, and return the id of each cluster's image."""
    async with asyncio.TaskGroup() as tasks:
        loading = {
            site.name: tasks.create_task(load_image_into_kind(site, images[site.name], progress))
            for site in sites
        }
    return {name: task.result() for name, task in loading.items()}


def _read_secrets(
    site: InstallationSite, layout: InstallLayout, folder: CredentialsFolder
) -> list[Json]:
    """Return the Secrets with the NATS credentials of the components that a cluster runs."""
    members = [NatsMember(NatsRole.CLUSTER, site.name)] if site.has_agent else []
    if site in layout.schedulers:
        members.append(NatsMember(NatsRole.SCHEDULER, DEFAULT_MEMBER_NAME))
    if site in layout.ui_sites:
        members.append(NatsMember(NatsRole.AUDITOR, DEFAULT_MEMBER_NAME))
    return [folder.read_member_secret(member) for member in members]


async def _check_site(
    site: InstallationSite, objects: Sequence[Json], progress: InstallProgress
) -> None:
    """Check that `objects` can be applied to a cluster and belong to no other controller.

    Raises:
        NotReady: A check failed.
    """
    # mcs also works in a cluster that refuses the binding for queries.
    required = [each for each in objects if not is_query_binding(each)]
    results = await run_preflight_checks(site.api, SystemClock(), required, context=site.context)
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
    plan: _SitePlan,
    secrets: Sequence[Json],
    progress: InstallProgress,
) -> None:
    objects = plan.objects
    # Delete first, because the next run cannot find these objects once the new values are recorded.
    # Admission policies must stay until the RBAC rules that they restrict have been removed.
    policies = [each for each in plan.obsolete if each["apiVersion"] == ADMISSION_API]
    await delete_objects(site, [each for each in plan.obsolete if each not in policies])
    await remove_outdated_hold_lists(site)
    await create_namespaces(site, [*options.open, *options.shared] if site.has_agent else [])
    namespaces = [each for each in objects if each["kind"] == "Namespace"]
    # Apply the opened namespaces last, because their annotation records the granted access. If the
    # command failed after writing that annotation but before creating the RoleBinding, the next run
    # would treat the RoleBinding as revoked.
    names = {*options.open, *options.shared}
    opened = [each for each in namespaces if get_dict(each, "metadata")["name"] in names]
    others = [each for each in (*namespaces, *secrets, *objects) if each not in opened]
    for manifest in (*others, *opened):
        try:
            await site.apply([manifest])
        except ClusterError as error:
            # GKE can forbid bindings for all authenticated users.
            is_optional = is_query_binding(manifest) and not options.query_groups
            if not is_optional or isinstance(error, Busy | Unreachable):
                raise
            progress.warn(f"{error}\n{describe_missing_query_binding(site)}")
    await delete_objects(site, policies)
    # Report the changes before the rollout, because they stay applied even if the rollout fails.
    for setting in compare_settings(site, objects):
        if setting.is_change:
            progress.done(setting.describe())
    await wait_for_workloads(site, objects, progress)
    # An agent records in the event log that it has left when it shuts down. Once the previous
    # agents are gone, the cluster is thus ready only after a new agent has reported its settings.
    await wait_for_replaced_pods(site, AGENT_APP, progress)
    await remove_obsolete_virtual_nodes(site, progress)
    progress.done(f"mcs runs in {site.name}")
