"""Chooses the clusters in which `mcs install` runs NATS, the scheduler and the web UI."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.manifests import SCHEDULER_APP, UI_APP
from mcs.deployment.settings_variables import POLICY_VARIABLES, PolicyValues
from mcs.deployment.values.trees import find_value, mentions_value
from mcs.errors import BadSettings, LogError, NoSuchMoment
from mcs.events.decisions import DEFAULT_POLICY
from mcs.install.nats import connect_as_operator, find_cluster_hosting_nats
from mcs.install.plan import InstallOptions
from mcs.install.sites import InstallationSite


class InstallLayout(NamedTuple):
    """The clusters in which NATS, the scheduler and the web UI are installed.

    Attributes:
        server: The cluster that runs NATS, or None if no cluster on the command line runs NATS.
        schedulers: The clusters on the command line that run a scheduler.
        ui_sites: The clusters on the command line that run the web UI.
        recorded_policy: The policy in the event log, with which a new scheduler starts.
    """

    server: InstallationSite | None
    schedulers: Sequence[InstallationSite]
    ui_sites: Sequence[InstallationSite]
    recorded_policy: PolicyValues


class _RecordedScheduler(NamedTuple):
    """The scheduler's status according to the event log.

    `policy` contains only the policy settings that differ from their defaults.
    """

    is_active: bool = False
    policy: PolicyValues = {}


async def choose_layout(
    sites: Sequence[InstallationSite], folder: CredentialsFolder, options: InstallOptions
) -> InstallLayout:
    """Choose the clusters for NATS, the scheduler and the web UI.

    A component that is already installed stays in its cluster, and a missing component goes to the
    first cluster on the command line. If the folder with the NATS credentials already exists, the
    federation has a NATS server elsewhere, so no new NATS server is installed.

    Raises:
        BadSettings: The options change the policy, but the command line does not name the cluster
            that runs the scheduler.
    """
    server = await find_cluster_hosting_nats(sites)
    if server is None and not folder.exists():
        server = sites[0]
    # Someone may have deleted the Service of NATS, which then needs a new address.
    server = server or next((s for s in sites if s.context == folder.server_kube_context), None)
    _check_nats_values(server, folder, options)
    schedulers, recorded = await _choose_schedulers(sites, server, folder, options)
    groups = [f"scheduler.{each}" for each in ("options", "replicas", "resources")]
    named = [each for each in (*groups, "queryServer") if mentions_value(options.values, each)]
    is_disabled = find_value(options.values, "scheduler.enabled") is False
    if not schedulers and (options.policy or (named and not is_disabled)):
        raise BadSettings(
            f"cannot change {'the policy' if options.policy else named[0]}, because none of the "
            "named clusters runs the scheduler: "
            f"also name {folder.server_kube_context or 'the cluster that runs mcs-scheduler'}"
        )
    ui_sites = [site for site in sites if UI_APP in site.deployments]
    if options.ui or find_value(options.values, "ui.enabled"):
        ui_sites = ui_sites or [schedulers[0] if schedulers else sites[0]]
    elif mentions_value(options.values, "ui.enabled"):
        ui_sites = []
    for site in sites:
        if not site.has_agent and site not in (*schedulers, *ui_sites):
            raise BadSettings(
                f"{site.name} would run no component of mcs: set agent.enabled, scheduler.enabled "
                "or ui.enabled to true"
            )
    return InstallLayout(server, schedulers, ui_sites, recorded.policy)


def _check_nats_values(
    server: InstallationSite | None, folder: CredentialsFolder, options: InstallOptions
) -> None:
    is_disabled = find_value(options.values, "natsServer.enabled") is False
    if server and is_disabled:
        raise BadSettings(
            f"natsServer.enabled is false, but mcs needs a NATS server in {server.name}: "
            "remove the value, or first set up your own server (docs/installation/nats.md)"
        )
    if not (server or is_disabled) and mentions_value(options.values, "natsServer"):
        remedy = f"also name {folder.server_kube_context}"
        raise BadSettings(
            f"cannot apply natsServer, because the federation uses the server at {folder.url}: "
            f"{remedy if folder.server_kube_context else 'remove these values'}"
        )


async def _choose_schedulers(
    sites: Sequence[InstallationSite],
    server: InstallationSite | None,
    folder: CredentialsFolder,
    options: InstallOptions,
) -> tuple[list[InstallationSite], _RecordedScheduler]:
    """Return the clusters that get a scheduler, and the recorded status if a scheduler is new."""
    schedulers = [site for site in sites if SCHEDULER_APP in site.deployments]
    enabled = find_value(options.values, "scheduler.enabled")
    if enabled is False and (schedulers or not folder.exists()):
        raise BadSettings(
            "scheduler.enabled is false, but the federation needs a scheduler: remove the value. "
            "To move the scheduler, first enable it in another cluster, and delete the Deployments "
            "mcs-scheduler and mcs-query-server in the old cluster"
        )
    allowed = [site for site in sites if find_value(site.values, "scheduler.enabled") is not False]
    if server and server in allowed and server not in schedulers:
        return [server, *schedulers], await _read_recorded_scheduler(folder)
    if schedulers or (folder.server_kube_context and not enabled):
        return schedulers, _RecordedScheduler()
    # If the administrator runs their own NATS server, only the event log shows whether a cluster
    # that is not on the command line has a scheduler. If so, install a second scheduler only on
    # request. It could miss later policy changes, and activate its outdated policy in a failover.
    recorded = await _read_recorded_scheduler(folder)
    return ([] if recorded.is_active and not enabled else allowed[:1]), recorded


async def _read_recorded_scheduler(folder: CredentialsFolder) -> _RecordedScheduler:
    """Read the scheduler's status from the event log, which may not exist yet."""
    if not folder.exists():
        return _RecordedScheduler()
    try:
        async with connect_as_operator(folder) as history:
            scheduler = (await history.status()).scheduler
    except (BadSettings, LogError, NoSuchMoment):
        # The event log is not readable yet, so report that there is no scheduler. `mcs install`
        # calls `choose_layout` again after it has set up NATS.
        return _RecordedScheduler()
    if scheduler.silent_s is None:
        return _RecordedScheduler()
    # A new scheduler reads `fair_sharing` from the event log by itself.
    policy = {
        field: getattr(scheduler.policy, field)
        for field in POLICY_VARIABLES
        if field != "fair_sharing"
        and getattr(scheduler.policy, field) != getattr(DEFAULT_POLICY, field)
    }
    return _RecordedScheduler(scheduler.active, policy)
