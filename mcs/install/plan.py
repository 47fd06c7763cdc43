"""Builds the objects that `mcs install` applies to each cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import cast

import msgspec

from mcs.deployment.manifests import build_agent_objects, build_scheduler_objects, build_ui_objects
from mcs.deployment.nats_server import get_default_secret_name
from mcs.deployment.shared_namespaces import build_open_namespace, build_shared_namespace_objects
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.kubernetes.json_data import Json


class InstallOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options of `mcs install`.

    Attributes:
        clusters: The clusters, each given as `CONTEXT` or `NAME=CONTEXT`.
        image: The container image of mcs.
        replicas: The number of replicas of the agent and the scheduler.
        open: The namespaces whose pods may run in all clusters.
        shared: The namespaces that get every consent. They imply `relay`.
        relay: Whether to install the relay.
        ui: Whether to install the web UI in one of the clusters.
        target_only: Whether the clusters only run pods for other clusters.
    """

    clusters: Sequence[str]
    image: str
    replicas: int = 2
    open: Sequence[str] = ()
    shared: Sequence[str] = ()
    relay: bool = False
    ui: bool = False
    target_only: bool = False


def build_cluster_manifests(
    site: InstallationSite,
    options: InstallOptions,
    *,
    url: str,
    scheduler: bool,
    known: Iterable[str],
    ui: bool = False,
) -> list[Json]:
    """Build the Kubernetes objects that install mcs in one cluster, without NATS and credentials.

    Args:
        site: The cluster, which always gets an agent.
        options: The options of `mcs install`.
        url: The URL at which pods reach NATS.
        scheduler: Whether to include the scheduler.
        known: The names of all clusters. Open namespaces accept pods from these clusters.
        ui: Whether to include the web UI.
    """

    def settings(process: str) -> DeploymentSettings:
        return DeploymentSettings(
            image=options.image,
            namespace=NAMESPACE,
            nats=url,
            nats_secret=get_default_secret_name(process),
            replicas=options.replicas,
            domain=site.domain,
        )

    peers = [name for name in known if name != site.name]
    relay = options.relay or site.relay or bool(options.shared)
    return [
        *(build_scheduler_objects(settings("scheduler")) if scheduler else []),
        *(build_ui_objects(settings("ui")) if ui else []),
        *build_agent_objects(settings("agent"), cluster=site.name, roles=site.roles, relay=relay),
        *(build_open_namespace(name, peers) for name in options.open if name not in options.shared),
        *(
            manifest
            for name in options.shared
            for manifest in build_shared_namespace_objects(name, peers, site.roles, NAMESPACE)
        ),
    ]


def annotate_image_id(objects: Iterable[Json], image_id: str) -> list[Json]:
    """Add the image id to each Deployment's pod template, so that a new image causes a rollout.

    An empty id leaves the objects unchanged.

    The annotation triggers a rollout when the image was rebuilt under the same name.
    """
    manifests = list(objects)
    for manifest in manifests if image_id else ():
        if manifest["kind"] == "Deployment":
            template = cast(Json, cast(Json, manifest["spec"])["template"])
            cast(Json, template["metadata"])["annotations"] = {"checksum/image": image_id}
    return manifests
