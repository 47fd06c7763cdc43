"""Chooses the clusters in which `mcs install` runs NATS, the scheduler and the web UI."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.app.history import connect_history
from mcs.deployment.manifests import SCHEDULER_APP, UI_APP
from mcs.deployment.nats_accounts import NatsRole
from mcs.deployment.settings_variables import POLICY_VARIABLES, PolicyValues
from mcs.errors import BadSettings, LogError, NoSuchMoment
from mcs.events.decisions import DEFAULT_POLICY
from mcs.install.nats import build_log_source, find_cluster_hosting_nats
from mcs.install.plan import InstallOptions
from mcs.install.sites import InstallationSite


class InstallLayout(NamedTuple):
    """The clusters in which NATS, the scheduler and the web UI are installed.

    Attributes:
        server: The cluster that runs NATS, or None if NATS runs outside the given clusters.
        schedulers: The given clusters that run a scheduler.
        ui_sites: The given clusters that run the web UI.
        recorded_policy: The policy in the event log, with which a new scheduler starts.
    """

    server: InstallationSite | None
    schedulers: Sequence[InstallationSite]
    ui_sites: Sequence[InstallationSite]
    recorded_policy: PolicyValues


class _RecordedScheduler(NamedTuple):
    """Whether a scheduler is active, and the values of its policy that are not defaults."""

    is_active: bool = False
    policy: PolicyValues = {}


async def choose_layout(
    sites: Sequence[InstallationSite], folder: CredentialsFolder, options: InstallOptions
) -> InstallLayout:
    """Choose the clusters for NATS, the scheduler and the web UI.

    Existing components stay where they are. New components go to the first cluster, but NATS is not
    installed if the credentials folder belongs to another server.

    Raises:
        BadSettings: The options change the policy, but the scheduler runs in another cluster.
    """
    server = await find_cluster_hosting_nats(sites)
    if server is None and not folder.exists():
        server = sites[0]
    schedulers = [site for site in sites if SCHEDULER_APP in site.deployments]
    recorded = _RecordedScheduler()
    if server is not None and server not in schedulers:
        recorded = await _read_recorded_scheduler(folder)
        schedulers.insert(0, server)
    elif not schedulers and not folder.server_kube_context:
        # The operator runs NATS, so only the event log shows whether another cluster has a
        # scheduler. A second scheduler would miss later changes of the policy, and would activate
        # its outdated policy when it takes over.
        recorded = await _read_recorded_scheduler(folder)
        schedulers = [] if recorded.is_active else [sites[0]]
    if options.policy and not schedulers:
        raise BadSettings(
            "cannot change the policy, because none of the named clusters runs the scheduler: "
            f"also name {folder.server_kube_context or 'the cluster that runs mcs-scheduler'}"
        )
    ui_sites = [site for site in sites if UI_APP in site.deployments]
    if options.ui and not ui_sites:
        ui_sites = [schedulers[0] if schedulers else sites[0]]
    return InstallLayout(server, schedulers, ui_sites, recorded.policy)


async def _read_recorded_scheduler(folder: CredentialsFolder) -> _RecordedScheduler:
    """Read the scheduler's status from the event log, which may not exist yet."""
    if not folder.exists():
        return _RecordedScheduler()
    source = build_log_source(folder, NatsRole.OPERATOR)
    try:
        async with connect_history(source, name="mcs install") as history:
            scheduler = (await history.status()).scheduler
    except (BadSettings, LogError, NoSuchMoment):
        # `mcs install` chooses the layout again after it has set up NATS.
        return _RecordedScheduler()
    if scheduler.silent_s is None:
        return _RecordedScheduler()
    policy = {
        field: getattr(scheduler.policy, field)
        for field in POLICY_VARIABLES
        if getattr(scheduler.policy, field) != getattr(DEFAULT_POLICY, field)
    }
    return _RecordedScheduler(scheduler.active, policy)
