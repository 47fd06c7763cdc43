"""The clusters of an installation: their names, contexts and API servers."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Iterable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Final, NamedTuple, cast

from mcs.adapters.kubernetes.cluster import KubernetesCluster, connect
from mcs.adapters.kubernetes.configuration import list_context_names
from mcs.deployment.kinds import derive_kind
from mcs.deployment.manifests import UI_APP
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.rbac import SOURCE_AND_TARGET
from mcs.errors import BadName, BadSettings, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.status.rollout import DEPLOYMENTS, get_environment
from mcs.names import DEFAULT_DOMAIN, MAX_CLUSTER_NAME, parse_cluster_name
from mcs.ports import Patch

NAMESPACE: Final = "mcs-system"


class Site(NamedTuple):
    """One cluster: its name in the federation, and its context in the kubeconfig. ``domain`` and
    ``roles`` are those of its agent, if it has one; ``ui``: it has the page of `mcs ui`.
    """

    name: str
    context: str
    api: KubernetesCluster
    domain: str = DEFAULT_DOMAIN
    roles: Sequence[str] = SOURCE_AND_TARGET
    ui: bool = False

    async def apply(self, objects: Iterable[Json]) -> None:
        """Create or repair objects. Raises ClusterError."""
        for each in objects:
            metadata = cast(Json, each["metadata"])
            namespace = str(metadata.get("namespace", ""))
            await self.api.patch(
                derive_kind(each),
                str(metadata["name"]),
                each,
                namespace=namespace,
                type=Patch.APPLY,
            )


def namespace(name: str, **metadata: object) -> Json:
    """The manifest of a namespace."""
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}


@asynccontextmanager
async def open_sites(arguments: Sequence[str]) -> AsyncGenerator[list[Site], None]:
    """Connect to clusters, each given as ``CONTEXT`` or ``NAME=CONTEXT``.

    Raises:
        BadSettings: there is no such context, two lead to one cluster, or a cluster has another
            name already.
        BadName: a name that no cluster can have.
        ClusterError: an API server does not answer.
    """
    async with AsyncExitStack() as stack:
        sites: list[Site] = []
        seen: dict[str, str] = {}
        for argument in arguments:
            given, context = split(argument)
            if (known := list_context_names(None)) and context not in known:
                raise BadSettings(
                    f"your kubeconfig has no context {context!r}; it has: {', '.join(known)}"
                )
            api = await connect(context=context)
            stack.push_async_callback(api.close)
            uid = (await api.get(NAMESPACES, "kube-system")).metadata.uid
            if uid in seen:
                raise BadSettings(f"{seen[uid]} and {context} lead to the same cluster")
            seen[uid] = context
            installed = await _installed(api, AGENT_APP)
            name = agreed_name(given, installed.get("MCS_CLUSTER", ""), context)
            if name in {each.name for each in sites}:
                raise BadSettings(f"two clusters would be called {name}: name one NAME={context}")
            domain = installed.get("MCS_DOMAIN", DEFAULT_DOMAIN)
            roles = [
                role for role in SOURCE_AND_TARGET if f"MCS_{role.upper()}" in installed
            ] or SOURCE_AND_TARGET
            ui = bool(await _installed(api, UI_APP))
            sites.append(Site(name, context, api, domain, roles, ui))
        yield sites


def split(argument: str) -> tuple[str, str]:
    """Name and context of an argument; the name is empty unless given. Raises BadName."""
    name, equals, context = argument.partition("=")
    return (parse_cluster_name(name), context) if equals else ("", argument)


def name_of(context: str) -> str:
    """A cluster's name, made from that of its context. Raises BadName."""
    words = re.sub("[^a-z0-9]+", "-", context.lower()).strip("-")
    try:
        return parse_cluster_name(words[-MAX_CLUSTER_NAME:].strip("-"))
    except BadName:
        raise BadName(f"no cluster's name can be made of {context!r}: use NAME={context}") from None


def agreed_name(given: str, installed: str, context: str) -> str:
    """The cluster's name: the one that it has, else the given one, else one made of its context.
    Raises BadSettings if it has another one than given.
    """
    if given and installed and given != installed:
        raise BadSettings(
            f"{context} is called {installed} in its federation. To rename it, first run: "
            f"mcs uninstall {context}"
        )
    return installed or given or name_of(context)


async def _installed(api: KubernetesCluster, name: str) -> dict[str, str]:
    """The environment variables of a process in a cluster; none without it."""
    try:
        return get_environment(await api.get(DEPLOYMENTS, name, namespace=NAMESPACE))
    except NotFound:
        return {}
