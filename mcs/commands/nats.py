"""``mcs nats``: the members of a federation, their certificates, and the files of nats-server."""

from __future__ import annotations

import datetime as dt

import click

from mcs.commands.cli_support.install_options import nats_dir_option
from mcs.commands.cli_support.nats_members import (
    folder_of,
    open_existing_folder,
    remove_members,
    to_members,
    update_folder,
    utc_now,
)
from mcs.commands.cli_support.options import epilog, option, together
from mcs.deployment.nats_server import list_initial_members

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
    update_folder(folder, runs=exists, add=list_initial_members(clusters), server_hosts=hosts)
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
    update_folder(open_existing_folder(nats_dir), add=to_members(role, names))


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
    update_folder(open_existing_folder(nats_dir))


@nats.command(name="list")
@nats_dir_option
def list_members(*, nats_dir: str) -> None:
    """List all members, with the dates on which their certificates expire."""
    folder = open_existing_folder(nats_dir)
    for member, certificate in folder.list_members().items():
        end = certificate.not_valid_after_utc
        colour = None if end - utc_now() > dt.timedelta(days=30) else "red"
        click.echo(
            f"{member.role:<10} {member.name:<20} " + click.style(f"{end:%Y-%m-%d}", fg=colour)
        )
