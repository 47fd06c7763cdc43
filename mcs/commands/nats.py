"""``mcs nats``: the members of a federation, their certificates, and the files of nats-server."""

from __future__ import annotations

import asyncio
import datetime as dt
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click

from mcs.adapters.nats.credentials import member_of
from mcs.adapters.nats.credentials_folder import Change, CredentialsFolder, default_folder
from mcs.commands.options import epilog, option, together
from mcs.deployment.nats_accounts import Member, Role
from mcs.deployment.nats_server import first_members
from mcs.errors import BadSettings, McsError, NotReady
from mcs.kubernetes.kinds import CERTIFICATE

nats_dir_option = option(
    "--nats-dir FOLDER",
    help="Folder with the authority, the server's files and all credentials. Default: "
    "~/.config/mcs/nats.",
)
_member = together(
    nats_dir_option,
    option(
        "--role",
        type=click.Choice(["cluster", "scheduler", "operator", "auditor", "admin"]),
        default="cluster",
        help="What NATS allows it: see docs/security.md.",
    ),
    click.argument("names", metavar="NAME…", nargs=-1, required=True),
)


@click.group()
def nats() -> None:
    """Make accounts, certificates and the configuration for nats-server."""


@nats.command(
    epilog=epilog(
        ("mcs nats init c1 c2", "for a server on this machine"),
        ("mcs nats init c1 c2 --host nats.example.com", ""),
        notes="Nothing that exists is lost: called again, it adds what is missing.",
    )
)
@nats_dir_option
@option(
    "--host NAME",
    "hosts",
    multiple=True,
    help="DNS name or IP address of the server, the first one for members (repeatable). Its "
    "certificate has localhost and the names in deploy/nats, too. Default: 127.0.0.1.",
)
@click.argument("clusters", metavar="[CLUSTER]…", nargs=-1)
def init(*, nats_dir: str, hosts: tuple[str, ...], clusters: tuple[str, ...]) -> None:
    """Create a certificate authority, nats-server's configuration, and credentials for each cluster
    and for one scheduler, operator, auditor and admin.
    """
    folder = folder_of(nats_dir)
    exists = folder.exists()
    _update(folder, runs=exists, add=first_members(clusters), server_hosts=hosts)
    if not exists:
        click.echo(f"Start nats-server in {folder.server}: nats-server --config nats.conf")


@nats.command(
    epilog=epilog(
        ("mcs nats add c3", ""),
        ("mcs nats add ann --role operator", "for a person"),
    )
)
@_member
def add(*, nats_dir: str, role: str, names: tuple[str, ...]) -> None:
    """Make credentials for clusters, and let the running server know them."""
    _update(_existing(nats_dir), add=_members(role, names))


@nats.command(
    epilog=epilog(
        ("mcs nats remove c3", ""),
        notes="The server ends their connections, and this command says when it knows. "
        "They are not valid again if the cluster is added later. `mcs cluster remove` removes a "
        "cluster from the log.",
    )
)
@_member
def remove(*, nats_dir: str, role: str, names: tuple[str, ...]) -> None:
    """Delete credentials, and have the running server reject them."""
    remove_members(nats_dir, role, names)


@nats.command(epilog=epilog(("mcs nats renew", "at least every four months: see `mcs nats list`")))
@nats_dir_option
def renew(*, nats_dir: str) -> None:
    """Renew certificates of which two thirds of the lifetime have passed."""
    _update(_existing(nats_dir))


@nats.command(name="list")
@nats_dir_option
def list_members(*, nats_dir: str) -> None:
    """List all members, with the dates on which their certificates expire."""
    folder = _existing(nats_dir)
    for member, certificate in folder.members().items():
        end = certificate.not_valid_after_utc
        colour = None if end - _now() > dt.timedelta(days=30) else "red"
        click.echo(
            f"{member.role:<10} {member.name:<20} " + click.style(f"{end:%Y-%m-%d}", fg=colour)
        )


def remove_members(nats_dir: str, role: str, names: Sequence[str]) -> None:
    """The work of `mcs nats remove`."""
    folder, unwanted = _existing(nats_dir), _members(role, names)
    known = folder.members()
    for each in unwanted:
        if each not in known:
            roles = [other.role for other in known if other.name == each.name]
            hint = f"; use --role {roles[0]}" if roles else ""
            click.echo(f"{role} {each.name}: no such member{hint}")
    _update(folder, remove=unwanted)


def _update(folder: CredentialsFolder, *, runs: bool = True, **changes: Any) -> None:
    """Update the folder, and say what changed. ``runs``: let the server know."""
    change = folder.update(_now(), **changes)
    for member in change.issued:
        click.echo(f"{member.role} {member.name}: credentials in {folder.place(member)}")
    for member in change.removed:
        click.echo(f"{member.role} {member.name}: removed")
    if change.server_certificate:
        click.echo(f"nats-server: certificate in {folder.server}")
    if runs:
        _reload(folder, change)


def _reload(folder: CredentialsFolder, change: Change) -> None:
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
    from mcs.commands.progress import StepDisplay
    from mcs.install.nats import update_server

    with StepDisplay() as steps:
        asyncio.run(update_server(folder, steps))


def _members(role: str, names: Sequence[str]) -> list[Member]:
    return [Member(Role(role), name) for name in names]


def folder_of(nats_dir: str) -> CredentialsFolder:
    """The folder of ``--nats-dir``, which may not exist yet.

    Raises:
        BadSettings: it is that of one member.
    """
    folder = CredentialsFolder(Path(nats_dir).absolute() if nats_dir else default_folder())
    own = folder.path / CERTIFICATE
    if own.exists() and (member := member_of(str(own))):
        raise BadSettings(
            f"{folder.path} has the credentials of {member.role} {member.name} only: use the "
            "folder that `mcs nats init` made, such as ~/.config/mcs/nats"
        )
    return folder


def _existing(nats_dir: str) -> CredentialsFolder:
    folder = folder_of(nats_dir)
    if not folder.exists():
        raise BadSettings(f"{folder.path} has no certificate authority: run `mcs nats init` first")
    return folder


def _now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)
