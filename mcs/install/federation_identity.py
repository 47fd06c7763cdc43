"""Checks that a credentials folder and the clusters of a command belong to the same federation.

The CA identifies a federation. The names of contexts and clusters do not, because a cluster can be
deleted and created again under the same name.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence
from typing import Final

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import (
    DEFAULT_MEMBER_NAME,
    PROCESS_BY_ROLE,
    SERVER_NAMESPACE,
    SERVER_SECRET,
    get_default_secret_name,
)
from mcs.errors import BadSettings, ClusterError
from mcs.install.checks.check import format_kubectl_command
from mcs.install.sites import NAMESPACE, InstallationSite, connect_to_clusters
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import CA, SECRETS

_AGENT_SECRET: Final = get_default_secret_name("agent")
_SECRETS: Final = {SERVER_SECRET: SERVER_NAMESPACE, _AGENT_SECRET: NAMESPACE}


async def compare_credentials(site: InstallationSite, folder: CredentialsFolder) -> dict[str, bool]:
    """Check which of a cluster's Secrets with NATS credentials were created from `folder`.

    The result maps each Secret's name to True if the Secret contains the folder's CA certificate.
    """
    own = (folder.path / CA).read_bytes().strip() if folder.exists() else b""
    matches = {}
    for name, namespace in _SECRETS.items():
        if ca := get_dict(await site.read_if_exists(SECRETS, name, namespace), "data").get(CA):
            matches[name] = bool(own) and own in base64.b64decode(str(ca))
    return matches


async def _check_membership(site: InstallationSite, folder: CredentialsFolder) -> bool:
    """Return True if a cluster has credentials from `folder`, and False if it has none.

    Raises:
        BadSettings: The cluster has the credentials of another federation, or revoked ones.
    """
    matches = await compare_credentials(site, folder)
    deletions = [
        format_kubectl_command(site.context, "-n", _SECRETS[name], "delete", "secret", name)
        for name, is_own in matches.items()
        if not is_own
    ]
    if deletions:
        raise BadSettings(
            f"{site.name} belongs to a federation whose credentials are not in {folder.path}: pass "
            "that federation's folder in --nats-dir. If the folder is lost, delete the old "
            f"credentials, and name all clusters in `mcs install`: {' && '.join(deletions)}"
        )
    if _AGENT_SECRET in matches:
        _check_not_revoked(site, folder)
    return bool(matches)


def _check_not_revoked(site: InstallationSite, folder: CredentialsFolder) -> None:
    """Raise `BadSettings` if `mcs nats remove` revoked an installed component's credentials.

    Otherwise, `mcs install` would undo the revocation by creating new credentials.
    """
    members = folder.list_members()
    for role, process in PROCESS_BY_ROLE.items():
        name = site.name if role is NatsRole.CLUSTER else DEFAULT_MEMBER_NAME
        if f"mcs-{process}" in site.deployments and NatsMember(role, name) not in members:
            raise BadSettings(
                f"the NATS credentials of mcs-{process} in {site.name} were removed: omit that "
                f"cluster, or restore its access with `mcs nats add {name} --role {role}`"
            )


async def check_federation(sites: Sequence[InstallationSite], folder: CredentialsFolder) -> bool:
    """Check that the clusters in `sites` can be installed with a credentials folder.

    Returns:
        True if the folder already has a federation, and none of these clusters belongs to it yet.

    Raises:
        BadSettings: A cluster belongs to another federation, or the folder's federation is gone.
    """
    memberships = [await _check_membership(site, folder) for site in sites]
    if any(memberships) or not folder.exists():
        return False
    if context := folder.server_kube_context:
        try:
            async with connect_to_clusters([context]) as (server,):
                await check_nats_host(server, folder)
        except (BadSettings, ClusterError) as error:
            raise BadSettings(
                f"{folder.path} is from an earlier installation, whose NATS server cannot be used: "
                f"{error}\n{folder.describe_fresh_start()}"
            ) from error
    known = folder.list_clusters()
    return bool(known) and not any(site.name in known for site in sites)


async def check_nats_host(site: InstallationSite, folder: CredentialsFolder) -> None:
    """Check that a cluster still has the NATS server that `mcs install` set up from `folder`.

    Raises:
        BadSettings: The context now refers to another cluster, or mcs was removed from it.
    """
    matches = await compare_credentials(site, folder)
    if not matches.get(SERVER_SECRET, any(matches.values())):
        raise BadSettings(f"the context {site.context} no longer has that federation's NATS server")
