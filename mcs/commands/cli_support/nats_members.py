"""Updates the folder of NATS credentials for a command, and prints what changed."""

from __future__ import annotations

import asyncio
import datetime as dt
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click

from mcs.adapters.nats.credentials import read_nats_user_from_certificate
from mcs.adapters.nats.credentials_folder import (
    CredentialsFolder,
    CredentialsUpdateSummary,
    get_default_credentials_folder,
)
from mcs.commands.cli_support.messages import print_warning
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME, PROCESS_BY_ROLE
from mcs.errors import BadSettings, McsError, NotReady
from mcs.kubernetes.kinds import CERTIFICATE


def remove_nats_members(nats_dir: str, role: str, names: Sequence[str]) -> None:
    """Remove the NATS credentials of the named members, and report any unknown names."""
    from mcs.install.nats_reload import copy_reload_credentials

    folder, unwanted = open_existing_credentials_folder(nats_dir), build_nats_members(role, names)
    members = folder.list_members()
    for member in unwanted:
        if member not in members:
            roles = [other.role for other in members if other.name == member.name]
            hint = f"; use --role {roles[0]}" if roles else "; see `mcs nats list`"
            print_warning(f"{role} {member.name}: no such member{hint}")
    default = NatsMember(NatsRole(role), DEFAULT_MEMBER_NAME)
    if not _needs_replacement(folder, default.role, unwanted):
        update_credentials_folder(folder, remove=unwanted)
        return
    click.echo(f"mcs needs an {role} to manage NATS, so it creates new credentials for that role.")
    with copy_reload_credentials(folder) as previous:
        update_credentials_folder(folder, previous=previous, remove=unwanted, add=[default])


def _needs_replacement(
    folder: CredentialsFolder, role: NatsRole, unwanted: Sequence[NatsMember]
) -> bool:
    """Return whether mcs could no longer reload or verify NATS without the unwanted members."""
    from mcs.install.nats_reload import RELOAD_ROLES, list_usable_members

    # A server that `mcs install` deployed is restarted, which needs no admin.
    needed = (NatsRole.OPERATOR,) if folder.server_kube_context else RELOAD_ROLES
    usable = {*list_usable_members(folder, role)}
    return role in needed and bool(usable) and usable.issubset(unwanted)


def update_credentials_folder(
    folder: CredentialsFolder,
    *,
    is_running: bool = True,
    has_new_address: bool = False,
    previous: CredentialsFolder | None = None,
    **changes: Any,
) -> None:
    """Update the credentials folder, print the changes, and reload NATS if it is running.

    `has_new_address` means that the change drops the server's current address. `previous` is passed
    to `reload_nats`.
    """
    context, has_moved = folder.server_kube_context, False
    if context:
        from mcs.install.nats import check_folder_is_current, is_nats_host_missing

        has_moved = has_new_address and asyncio.run(is_nats_host_missing(folder))
        if not has_moved:
            asyncio.run(check_folder_is_current(folder))
    before = folder.list_members()
    change = folder.update(utc_now(), **changes)
    if has_moved:
        folder.save_server_location("", "")
        print_warning(
            f"cannot find the previous NATS server in {context}, so mcs assumes that you now run "
            f"NATS yourself at {folder.url}. If NATS still runs in {context}, run "
            f"`mcs install {context}` when that cluster is reachable"
        )
    for member in change.removed:
        click.echo(f"{member.role} {member.name}: removed")
    for member in change.issued:
        click.echo(f"{member.role} {member.name}: credentials in {folder.get_member_path(member)}")
    if change.server_certificate:
        click.echo(f"nats-server: certificate in {folder.server}")
    if any(each in before and each.role in PROCESS_BY_ROLE for each in change.issued):
        print_warning(
            "the clusters still have the previous certificates: run `mcs install` for all "
            "clusters, or apply the secret.json of each renewed member"
        )
    if is_running:
        _reload(folder, change, previous)


def _reload(
    folder: CredentialsFolder, change: CredentialsUpdateSummary, previous: CredentialsFolder | None
) -> None:
    """Make nats-server reload its configuration, or print the steps for a manual reload."""
    from mcs.install.nats_reload import format_nats_update_instructions, reload_nats

    if not (change.configuration or change.server_certificate or change.issued):
        click.echo("Nothing to change.")
    try:
        if folder.server_kube_context:
            _update_server(folder)
        else:
            asyncio.run(reload_nats(folder, previous))
    except McsError as error:
        text = (
            f"nats-server has not loaded this change yet: {error}. Until it does, it keeps its "
            "previous certificate, new members are rejected, and removed members can still connect."
        )
        if folder.server_kube_context:
            raise NotReady(f"{text}\nRun `mcs nats renew` to try again.") from error
        print_warning(f"{text}\n{format_nats_update_instructions(folder)}")
    else:
        click.echo(f"nats-server at {folder.url} has loaded the current list of members.")
        click.echo("Its certificate is up to date.")
        _upgrade_streams(folder)


def _upgrade_streams(folder: CredentialsFolder) -> None:
    """Give the streams the settings that go with the server's new configuration."""
    from mcs.install.nats_reload import upgrade_streams_as_admin

    try:
        upgraded = asyncio.run(upgrade_streams_as_admin(folder))
    except McsError as error:
        print_warning(f"cannot upgrade the streams: {error}. Run `mcs streams apply` as an admin")
        return
    for stream in upgraded:
        click.echo(f"stream {stream}: upgraded")


def _update_server(folder: CredentialsFolder) -> None:
    """Restart the NATS server that `mcs install` created, if its configuration changed."""
    from mcs.commands.cli_support.progress import InstallProgressDisplay
    from mcs.install.nats import update_nats_server

    with InstallProgressDisplay() as steps:
        asyncio.run(update_nats_server(folder, steps))


def build_nats_members(role: str, names: Sequence[str]) -> list[NatsMember]:
    """Return one `NatsMember` with the given role for each name."""
    return [NatsMember(NatsRole(role), name) for name in names]


def resolve_credentials_folder(nats_dir: str) -> CredentialsFolder:
    """Return the credentials folder that `--nats-dir` names, even if it does not exist yet.

    Raises:
        BadSettings: The folder contains the credentials of a single member only.
    """
    folder = CredentialsFolder(
        Path(nats_dir).absolute() if nats_dir else get_default_credentials_folder()
    )
    certificate = folder.path / CERTIFICATE
    if certificate.exists() and (member := read_nats_user_from_certificate(str(certificate))):
        raise BadSettings(
            f"{folder.path} has the credentials of {member.role} {member.name} only: use the "
            "folder that `mcs nats init` created, such as ~/.config/mcs/nats"
        )
    return folder


def open_existing_credentials_folder(nats_dir: str) -> CredentialsFolder:
    """Return the credentials folder that `--nats-dir` names, and fail if it is not initialized."""
    folder = resolve_credentials_folder(nats_dir)
    if not folder.exists():
        raise BadSettings(f"{folder.path} has no certificate authority: run `mcs nats init` first")
    return folder


def utc_now() -> dt.datetime:
    """Return the current time in UTC."""
    return dt.datetime.now(dt.UTC)
