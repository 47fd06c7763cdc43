"""Connects to the clusters that `mcs install` and `mcs uninstall` operate on, called sites here."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any, Final, NamedTuple, cast

import msgspec

from mcs.adapters.kubernetes.cluster import KubernetesCluster, connect
from mcs.adapters.kubernetes.configuration import list_context_names
from mcs.deployment.kinds import get_kind_of_manifest
from mcs.deployment.manifests import RELAY_VARIABLE, parse_agent_roles
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.rbac import SOURCE_AND_TARGET
from mcs.deployment.values.chart import get_value
from mcs.deployment.values.trees import Values, merge_values
from mcs.errors import BadName, BadSettings, NotFound
from mcs.install.volume_policy import is_volume_policy_rejected
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NAMESPACES, Kind
from mcs.kubernetes.platforms import Platform
from mcs.kubernetes.status.rollout import DEPLOYMENTS, ReplicatedWorkload, get_workload_env_vars
from mcs.names import DEFAULT_DOMAIN, MAX_CLUSTER_NAME, parse_cluster_name
from mcs.ports import Patch
from mcs.runtime.platforms import read_platform
from mcs.settings import SOURCE, TARGET

NAMESPACE: Final = "mcs-system"
VALUES_ANNOTATION: Final = "multicluster-scheduler/values"
"""The annotation in which each Deployment records the values of earlier runs."""
# These values are not recorded, because later runs derive them from the installed objects.
_DERIVED_VALUES: Final = (
    *("nats", "domain", "agent.roles", "agent.refuseWhileAway"),
    *("relay.enabled", "ui.enabled", "natsServer.enabled"),
)


class InstallationSite(NamedTuple):
    """A cluster that mcs is being installed in or removed from.

    Attributes:
        name: The cluster's name in the federation.
        context: The cluster's kubeconfig context.
        api: The client for its API server.
        domain: The annotation domain of the installed agent, or the default.
        roles: The roles of the installed agent, or the requested roles if there is no agent.
        relay: Whether the relay is already installed.
        deployments: The Deployments that were in the namespace of mcs at the start, by name.
        platform: The Kubernetes distribution of the cluster.
        rejects_volume_policy: Whether the cluster rejects the policy `mcs-guest-volumes`.
        given_values: The values of the current command.
    """

    name: str
    context: str
    api: KubernetesCluster
    domain: str = DEFAULT_DOMAIN
    roles: Sequence[str] = SOURCE_AND_TARGET
    relay: bool = False
    deployments: Mapping[str, ReplicatedWorkload] = {}
    platform: Platform = Platform.OTHER
    rejects_volume_policy: bool = False
    given_values: Values = {}

    @property
    def recorded_values(self) -> Values:
        """The values of earlier runs, from the agent's Deployment or else from any other."""
        for name in sorted(self.deployments, key=lambda each: each != AGENT_APP):
            if text := (self.deployments[name].metadata.annotations or {}).get(VALUES_ANNOTATION):
                try:
                    return msgspec.json.decode(text, type=dict[str, Any])
                except msgspec.DecodeError as error:
                    raise BadSettings(
                        f"the annotation {VALUES_ANNOTATION} of the Deployment {name} in "
                        f"{self.name} is invalid ({error}): correct or remove the annotation"
                    ) from None
        return {}

    @property
    def values(self) -> Values:
        """The values to record, which combine earlier runs and the current command."""
        values = merge_values(self.recorded_values, self.given_values)
        for name in _DERIVED_VALUES:
            group, _, key = name.rpartition(".")
            (values.get(group, {}) if group else values).pop(key, None)
        return values

    @property
    def has_agent(self) -> bool:
        """Whether the cluster is to run an agent, and not only the scheduler or the web UI."""
        return bool(get_value(self.values, "agent.enabled"))

    async def read_if_exists(self, kind: Kind[Any], name: str, namespace: str = "") -> Json:
        """Return an object with all of its fields, or an empty dictionary if it is missing."""
        try:
            return await self.api.read(kind, name, namespace=namespace)
        except NotFound:
            return {}

    async def apply(self, objects: Iterable[Json]) -> None:
        """Create or update objects with server-side apply.

        Raises:
            ClusterError: A request failed.
        """
        for manifest in objects:
            metadata = cast(Json, manifest["metadata"])
            namespace = str(metadata.get("namespace", ""))
            await self.api.patch(
                get_kind_of_manifest(manifest),
                str(metadata["name"]),
                manifest,
                namespace=namespace,
                type=Patch.APPLY,
            )


def build_namespace(name: str, **metadata: object) -> Json:
    """Build the manifest of a namespace."""
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}


@asynccontextmanager
async def connect_to_clusters(
    arguments: Sequence[str], *, target_only: bool = False
) -> AsyncGenerator[list[InstallationSite], None]:
    """Connect to clusters, each given as `CONTEXT` or `NAME=CONTEXT`.

    If `target_only` is true, the clusters get only the target role.

    Raises:
        BadSettings: A context does not exist, two contexts point to the same cluster, two clusters
            would have the same name, or a cluster is already installed with another name or role.
        BadName: A cluster name is invalid.
        ClusterError: An API server does not respond.
    """
    async with AsyncExitStack() as stack:
        sites: list[InstallationSite] = []
        seen: dict[str, str] = {}
        for argument in arguments:
            given, context = parse_cluster_argument(argument)
            if (known := list_context_names(None)) and context not in known:
                raise BadSettings(
                    f"your kubeconfig has no context {context!r}; it has: {', '.join(known)}"
                )
            api = await connect(context=context)
            stack.push_async_callback(api.close)
            uid = (await api.get(NAMESPACES, "kube-system")).metadata.uid
            if uid in seen:
                raise BadSettings(f"{seen[uid]} and {context} point to the same cluster")
            seen[uid] = context
            listed = await api.list(DEPLOYMENTS, namespace=NAMESPACE)
            deployments = {each.metadata.name: each for each in listed.items}
            agent = deployments.get(AGENT_APP)
            installed = get_workload_env_vars(agent) if agent else {}
            name = resolve_cluster_name(given, installed.get("MCS_CLUSTER", ""), context)
            if name in {each.name for each in sites}:
                raise BadSettings(f"two clusters would be called {name}: use NAME={context}")
            domain = installed.get("MCS_DOMAIN", DEFAULT_DOMAIN)
            roles = resolve_cluster_roles(installed, context, target_only=target_only)
            relay = RELAY_VARIABLE in installed
            platform = await read_platform(api)
            is_rejected = await is_volume_policy_rejected(api, roles)
            sites.append(
                InstallationSite(
                    name, context, api, domain, roles, relay, deployments, platform, is_rejected
                )
            )
        yield sites


def parse_cluster_argument(argument: str) -> tuple[str, str]:
    """Parse `CONTEXT` or `NAME=CONTEXT` into the name, which may be empty, and the context.

    Raises:
        BadName: The name is not a valid cluster name.
    """
    name, equals, context = argument.partition("=")
    return (parse_cluster_name(name), context) if equals else ("", argument)


def derive_cluster_name(context: str) -> str:
    """Derive a cluster name from the name of a kubeconfig context.

    Raises:
        BadName: No valid name can be derived.
    """
    words = re.sub("[^a-z0-9]+", "-", context.lower()).strip("-")
    try:
        return parse_cluster_name(words[-MAX_CLUSTER_NAME:].strip("-"))
    except BadName:
        raise BadName(
            f"cannot derive a cluster name from {context!r}: use NAME={context}"
        ) from None


def resolve_cluster_name(given_name: str, installed_name: str, context: str) -> str:
    """Return `installed_name`, else `given_name`, else a name derived from `context`.

    Raises:
        BadSettings: The given name differs from the installed name.
    """
    if given_name and installed_name and given_name != installed_name:
        raise BadSettings(
            f"{context} is called {installed_name} in its federation. To rename it, first run: "
            f"mcs uninstall {context}"
        )
    return installed_name or given_name or derive_cluster_name(context)


def resolve_cluster_roles(
    installed: Mapping[str, str], context: str, *, target_only: bool
) -> Sequence[str]:
    """Return a cluster's roles, given the environment variables of its agent, if it has an agent.

    Raises:
        BadSettings: `target_only` is true for a cluster that is already a source. Without the
            source role, the agent would abandon the cluster's proxies and virtual nodes.
    """
    roles = parse_agent_roles(installed)
    if target_only and installed and SOURCE in roles:
        raise BadSettings(
            f"{context} is already installed as a source. To use it only as a target, first run: "
            f"mcs uninstall {context}\nTo change it in place, pass --set 'agent.roles={{target}}'"
        )
    return (TARGET,) if target_only else roles
