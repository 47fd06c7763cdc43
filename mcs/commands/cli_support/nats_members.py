"""Changes the folder of NATS credentials for a command, and prints what has changed."""

from __future__ import annotations

import asyncio
import datetime as dt
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click

from mcs.adapters.nats.credentials import read_member
from mcs.adapters.nats.credentials_folder import CredentialsFolder, FolderUpdate, get_default_folder
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.errors import BadSettings, McsError, NotReady
from mcs.kubernetes.kinds import CERTIFICATE


def remove_members(nats_dir: str, role: str, names: Sequence[str]) -> None:
    """Remove members of one role, and report the names that are not members."""
    folder, unwanted = open_existing_folder(nats_dir), to_members(role, names)
    known = folder.list_members()
    for each in unwanted:
        if each not in known:
            roles = [other.role for other in known if other.name == each.name]
            hint = f"; use --role {roles[0]}" if roles else ""
            click.echo(f"{role} {each.name}: no such member{hint}")
    update_folder(folder, remove=unwanted)


def update_folder(folder: CredentialsFolder, *, runs: bool = True, **changes: Any) -> None:
    """Update the folder and print the changes. If the server `runs`, have it reload them."""
    change = folder.update(utc_now(), **changes)
    for member in change.issued:
        click.echo(f"{member.role} {member.name}: credentials in {folder.get_member_path(member)}")
    for member in change.removed:
        click.echo(f"{member.role} {member.name}: removed")
    if change.server_certificate:
        click.echo(f"nats-server: certificate in {folder.server}")
    if runs:
        _reload(folder, change)


def _reload(folder: CredentialsFolder, change: FolderUpdate) -> None:
    """Have the running server read what changed, or print how to."""
    from mcs.install.nats_reload import how_to_update, reload_nats

    if not (change.configuration or change.server_certificate or change.issued):
        click.echo("Nothing to change.")
    try:
        if folder.context:
            _update_server(folder)
        else:
            asyncio.run(reload_nats(folder))
    except McsError as error:
        text = (
            f"nats-server does not know this yet: {error}. Until then, new members are refused, "
            "and removed ones still get in."
        )
        if folder.context:
            raise NotReady(f"{text}\n`mcs nats renew` tries again.") from error
        click.echo(f"{text}\n{how_to_update(folder)}")
    else:
        click.echo(f"nats-server at {folder.url} knows all members, and no others.")


def _update_server(folder: CredentialsFolder) -> None:
    """Restart the server that `mcs install` created, if its configuration changed."""
    from mcs.commands.cli_support.progress import StepDisplay
    from mcs.install.nats import update_server

    with StepDisplay() as steps:
        asyncio.run(update_server(folder, steps))


def to_members(role: str, names: Sequence[str]) -> list[NatsMember]:
    """Return the members that have one role and these names."""
    return [NatsMember(NatsRole(role), name) for name in names]


def folder_of(nats_dir: str) -> CredentialsFolder:
    """Return the folder of `--nats-dir`, which may not exist yet.

    Raises:
        BadSettings: it is that of one member.
    """
    folder = CredentialsFolder(Path(nats_dir).absolute() if nats_dir else get_default_folder())
    own = folder.path / CERTIFICATE
    if own.exists() and (member := read_member(str(own))):
        raise BadSettings(
            f"{folder.path} has the credentials of {member.role} {member.name} only: use the "
            "folder that `mcs nats init` made, such as ~/.config/mcs/nats"
        )
    return folder


def open_existing_folder(nats_dir: str) -> CredentialsFolder:
    """Return the folder of `--nats-dir`, which `mcs nats init` must have created."""
    folder = folder_of(nats_dir)
    if not folder.exists():
        raise BadSettings(f"{folder.path} has no certificate authority: run `mcs nats init` first")
    return folder


def utc_now() -> dt.datetime:
    """Return the current time in UTC."""
    return dt.datetime.now(dt.UTC)
