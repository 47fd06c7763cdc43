"""Has running nats-servers read their configuration again after members were added or removed, and
asks each whether it did.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import CredentialsRejected, JetStream, connect
from mcs.adapters.nats.server_reload import reload_server
from mcs.adapters.nats.server_stats import ServerStats, fetch_server_stats
from mcs.app.log_source import reached
from mcs.deployment.nats_accounts import NatsRole
from mcs.errors import BadSettings, McsError, Uncertain


async def reload_nats(folder: CredentialsFolder) -> None:
    """Reload all servers of ``folder``. Afterwards each knows its members, and no others.

    Raises:
        BadSettings: a server has another configuration, or refuses this one.
        Unavailable, Uncertain: none answers.
        ClusterError: there is no way to it through the API server.
    """
    async with reached(folder.local_url) as url:
        refused: McsError | None = None
        try:
            await _reload(folder, url)
        except (BadSettings, Uncertain) as error:  # perhaps it was restarted with the new one
            refused = error
        servers = await _servers(folder, url)
        others = [each.name for each in servers if folder.tag not in each.tags]
        if others or not servers:
            names = f"nats-server {', '.join(others)}" if len(servers) > 1 else folder.url
            raise refused or BadSettings(f"{names} has another list of members")


def how_to_update(folder: CredentialsFolder) -> str:
    """What people do for a server that ``reload_nats`` cannot update."""
    apply = f"kubectl apply -f {folder.server}/secret.json --server-side"
    try:
        folder.read_server_secret()
    except BadSettings as error:
        apply = str(error)
    return (
        f"- with `mcs manifests nats`: {apply}\n"
        f"- with the Helm chart: helm upgrade … --values {folder.server}/values.json, then "
        "kubectl rollout restart statefulset nats\n"
        f"- elsewhere: give it the files in {folder.server}, and start it or restart it\n"
        "A minute later, `mcs nats renew` asks it again."
    )


async def _reload(folder: CredentialsFolder, url: str) -> None:
    async with _logged_in(folder, url, NatsRole.ADMIN) as admin:
        await reload_server(admin.connection)
        for each in await _servers(folder, url):
            if folder.tag not in each.tags:
                await reload_server(admin.connection, each.id)


async def _servers(folder: CredentialsFolder, url: str) -> tuple[ServerStats, ...]:
    """All servers; none if they do not let an operator ask."""
    async with _logged_in(folder, url, NatsRole.OPERATOR) as operator:
        return await fetch_server_stats(operator.connection)


@contextlib.asynccontextmanager
async def _logged_in(
    folder: CredentialsFolder, url: str, role: NatsRole
) -> AsyncGenerator[JetStream, None]:
    """A connection of any member of this role."""
    member = next((each for each in folder.list_members() if each.role is role), None)
    if member is None:
        raise BadSettings(f"{folder.path} has no {role}: run `mcs nats add default --role {role}`")
    try:
        log = await connect(url, credentials=folder.get_login(member).credentials, name="mcs nats")
    except CredentialsRejected as error:
        raise BadSettings(f"{folder.url} has another list of members") from error
    try:
        yield log
    finally:
        await log.close()
