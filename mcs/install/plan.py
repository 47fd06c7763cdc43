"""Builds the objects that `mcs install` applies to each cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, cast

import msgspec

from mcs.deployment.manifests import (
    SCHEDULER_APP,
    build_agent_objects,
    build_scheduler_objects,
    build_ui_objects,
)
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.settings_variables import (
    RESERVABLE_PERCENT_VARIABLE,
    WEIGHT_VARIABLE,
    LabelOrPoolEdit,
    PolicyValues,
    apply_label_and_pool_edits,
    format_policy_variables,
)
from mcs.deployment.shared_namespaces import build_open_namespace, build_shared_namespace_objects
from mcs.deployment.values.chart import GROUP_BY_APP, build_monitoring_objects, get_value
from mcs.deployment.values.trees import Values, find_value, mentions_value
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.kept_settings import (
    change_variables,
    check_variable_is_editable,
    choose_image,
    configure_nats_connection,
    keep_installed_settings,
    read_literal_variables,
)
from mcs.install.shared_storage import add_storage_labels
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.install.workload_values import apply_deployment_values
from mcs.kubernetes.json_data import Json, get_dict
from mcs.names import RELAY_APP
from mcs.settings import SOURCE

_DEFAULT_REPLICAS: Final = 2
# `--replicas` applies only to these Deployments.
_REPLICATED_APPS: Final = {AGENT_APP, RELAY_APP, SCHEDULER_APP}


class InstallOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options of `mcs install`.

    Attributes:
        clusters: The clusters, each given as `CONTEXT` or `NAME=CONTEXT`.
        image: The container image of mcs, or None to keep the installed image.
        replicas: The number of replicas of the agent, the relay and the scheduler, or None to keep
            the installed numbers.
        open: The namespaces whose pods may run in all clusters.
        shared: The namespaces that also share Services and identities. They imply `relay`.
        share_storage: Whether the claims of the open and shared namespaces may be in any cluster.
        relay: Whether to install the relay.
        ui: Whether to install the web UI in one of the clusters.
        target_only: Whether the clusters only run pods for other clusters.
        policy: The values of the policy that the command changes.
        edits: The cluster labels and node pools that the command sets or removes.
        reservable_percent: The share of each cluster's nodes that can be reserved, or None to keep
            the installed share.
        nats_port: The port of the NATS Service, or None to keep the installed port.
        proxy_secret: The name of the Secret with `HTTPS_PROXY`, "" for no HTTP proxy, or None to
            keep the installed setting.
        query_groups: The groups that may use `kubectl mcs`. If empty, access does not change.
        values: The values of the Helm chart for which there is no other attribute.
    """

    clusters: Sequence[str]
    image: str | None = None
    replicas: int | None = None
    open: Sequence[str] = ()
    shared: Sequence[str] = ()
    share_storage: bool = False
    relay: bool = False
    ui: bool = False
    target_only: bool = False
    policy: PolicyValues = {}
    edits: Sequence[LabelOrPoolEdit] = ()
    reservable_percent: int | None = None
    nats_port: int | None = None
    proxy_secret: str | None = None
    query_groups: Sequence[str] = ()
    values: Values = {}


def build_cluster_manifests(
    site: InstallationSite,
    options: InstallOptions,
    *,
    url: str,
    scheduler: bool,
    known: Iterable[str],
    ui: bool = False,
    sites: Sequence[InstallationSite] = (),
) -> list[Json]:
    """Build the Kubernetes objects that install mcs in one cluster, without NATS and credentials.

    The Deployments keep each installed setting that the options do not name.

    Args:
        site: The cluster, with its values.
        options: The options of `mcs install`.
        url: The URL at which pods reach NATS.
        scheduler: Whether to include the scheduler.
        known: The names of all clusters. Open namespaces accept pods from these clusters.
        ui: Whether to include the web UI.
        sites: All clusters of the command. A new cluster gets the image that the others have.

    Raises:
        BadSettings: A setting cannot be kept or changed.
    """
    image = choose_image(site, sites) if options.image is None else options.image
    agent = site.deployments.get(AGENT_APP)
    replicas = options.replicas or (agent.spec.replicas if agent else 0) or _DEFAULT_REPLICAS
    values = site.values

    def settings(process: str) -> DeploymentSettings:
        return DeploymentSettings(
            image=image,
            namespace=NAMESPACE,
            nats=url,
            nats_secret=get_value(values, f"{process}.natsSecret"),
            replicas=replicas,
            domain=site.domain,
            service_monitor=get_value(values, "serviceMonitor"),
            foreign_egress_policy=get_value(values, "foreignEgressPolicy"),
        )

    peers = [name for name in known if name != site.name]
    objects = [
        *(build_scheduler_objects(settings("scheduler")) if scheduler else []),
        *(build_ui_objects(settings("ui")) if ui else []),
        *(_build_member_objects(site, options, settings("agent"), peers) if site.has_agent else []),
        *build_monitoring_objects(values, NAMESPACE),
    ]
    for manifest in objects:
        if manifest["kind"] == "Deployment":
            _configure_deployment(site, manifest, options)
    return objects


def _build_member_objects(
    site: InstallationSite, options: InstallOptions, settings: DeploymentSettings, peers: list[str]
) -> list[Json]:
    """Build the objects of the agent and the relay, and the namespaces that accept pods."""
    values, installed = site.values, read_literal_variables(site.deployments.get(AGENT_APP))
    refuses = installed.get("MCS_REFUSE_WHILE_AWAY") == "true"
    if mentions_value(site.given_values, "agent.refuseWhileAway"):
        refuses = get_value(site.given_values, "agent.refuseWhileAway")
    objects = [
        *build_agent_objects(
            settings,
            cluster=site.name,
            roles=site.roles,
            relay=options.relay or site.relay or bool(options.shared),
            query_groups=options.query_groups,
            own_certificate=not get_value(values, "agent.foreignCertificate"),
            api_servers=get_value(values, "agent.apiServer"),
            skip_volume_policy=site.rejects_volume_policy
            or get_value(values, "agent.skipVolumePolicy"),
            refuse_while_away=refuses,
        ),
        *(build_open_namespace(name, peers) for name in options.open if name not in options.shared),
        *(
            manifest
            for name in options.shared
            for manifest in build_shared_namespace_objects(name, peers, site.roles, NAMESPACE)
        ),
    ]
    if options.share_storage and SOURCE in site.roles:
        add_storage_labels(objects, {*options.open, *options.shared}, peers)
    return objects


def _configure_deployment(site: InstallationSite, manifest: Json, options: InstallOptions) -> None:
    """Give a Deployment its installed settings, and then the settings that the options name."""
    name = get_dict(manifest, "metadata")["name"]
    # A Deployment that was scaled to zero for maintenance returns to its recorded replicas.
    replicas = find_value(site.values, f"{GROUP_BY_APP.get(str(name))}.replicas")
    if replicas and options.replicas is None:
        get_dict(manifest, "spec")["replicas"] = replicas
    keep_installed_settings(
        site,
        manifest,
        keeps_image=options.image is None,
        keeps_replicas=options.replicas is None or name not in _REPLICATED_APPS,
    )
    configure_nats_connection(site, manifest, options.proxy_secret)
    apply_deployment_values(site, manifest)
    if name == SCHEDULER_APP:
        weights = read_literal_variables(site.deployments.get(SCHEDULER_APP)).get(WEIGHT_VARIABLE)
        change_variables(site, manifest, format_policy_variables(options.policy, weights or ""))
    elif name == AGENT_APP:
        edits = [edit for edit in options.edits if edit.cluster in {"", site.name}]
        # A removal changes no variable if the entry is hidden in a ConfigMap or an argument, so
        # `change_variables` would not notice that the removal has no effect.
        for edit in edits:
            check_variable_is_editable(site, AGENT_APP, edit.variable)
        installed = read_literal_variables(site.deployments.get(AGENT_APP))
        variables = apply_label_and_pool_edits(installed, edits)
        if options.reservable_percent is not None:
            variables[RESERVABLE_PERCENT_VARIABLE] = str(options.reservable_percent)
        change_variables(site, manifest, variables)


def annotate_image_id(objects: Iterable[Json], image_id: str) -> list[Json]:
    """Add the image id to each Deployment's pod template, so that a new image causes a rollout.

    An empty id leaves the objects unchanged.

    The annotation triggers a rollout when the image was rebuilt under the same name.
    """
    manifests = list(objects)
    for manifest in manifests if image_id else ():
        if manifest["kind"] == "Deployment":
            template = cast(Json, cast(Json, manifest["spec"])["template"])
            metadata = cast(Json, template["metadata"])
            metadata["annotations"] = get_dict(metadata, "annotations") | {
                "checksum/image": image_id
            }
    return manifests
