"""`mcs nats`: manages a federation's members, their certificates and the files of nats-server."""

from __future__ import annotations

import datetime as dt
from typing import Final
from urllib.parse import urlsplit

import click

from mcs.commands.cli_support.install_options import nats_dir_option
from mcs.commands.cli_support.messages import print_warning
from mcs.commands.cli_support.nats_members import (
    build_nats_members,
    open_existing_credentials_folder,
    remove_nats_members,
    resolve_credentials_folder,
    update_credentials_folder,
    utc_now,
)
from mcs.commands.cli_support.options import (
    combine_options,
    format_help_epilog,
    option_with_env_var,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.deployment.nats_server import PORT, list_initial_members
from mcs.errors import BadSettings

_EXPIRY_WARNING: Final = dt.timedelta(days=30)

_member_options = combine_options(
    nats_dir_option,
    option_with_env_var(
        "--role",
        type=click.Choice(["cluster", "scheduler", "operator", "auditor", "admin"]),
        default="cluster",
        help="Role that determines what the credentials permit in NATS. See docs/security/rbac.md.",
    ),
    click.argument("names", metavar="NAME…", nargs=-1, required=True),
)


@click.group()
def nats() -> None:
    """Manage the accounts, certificates and configuration for nats-server."""


@nats.command(
    epilog=format_help_epilog(
        ("mcs nats init c1 c2", "for a server on this machine"),
        ("mcs nats init c1 c2 --host nats.example.com", ""),
        notes="It is safe to run this command again. It keeps existing credentials and adds "
        "missing ones.",
    )
)
@nats_dir_option
@option_with_env_var(
    "--host NAME",
    "hosts",
    multiple=True,
    help="DNS name or IP address of the server. May be repeated, and members connect to the first "
    "one. The server's certificate also covers localhost and the names in deploy/nats. "
    "Default: 127.0.0.1.",
)
@option_with_env_var(
    "--port",
    metavar="PORT",
    type=click.IntRange(1, 65535),
    help="Port at which members reach the server, such as 443 on a load balancer. The server "
    "itself listens on 4222. Default: 4222, or the current port of a known host.",
)
@click.argument("clusters", metavar="[CLUSTER]…", nargs=-1)
def init(
    *, nats_dir: str, hosts: tuple[str, ...], port: int | None, clusters: tuple[str, ...]
) -> None:
    """Create a CA, the configuration of nats-server, and credentials.

    Each CLUSTER gets its own credentials. The command also creates credentials for the roles
    `scheduler`, `operator`, `auditor` and `admin`.
    """
    folder = resolve_credentials_folder(nats_dir)
    exists = folder.exists()
    url = urlsplit(folder.url if exists else "tls://127.0.0.1")
    known, known_hosts = folder.list_clusters(), folder.list_server_hosts()
    has_other_server = bool(hosts) and url.hostname not in hosts
    has_other_clusters = bool(known and clusters) and {*known}.isdisjoint(clusters)
    if has_other_server and has_other_clusters and not nats_dir:
        raise BadSettings(
            f"{folder.path} belongs to the federation of {', '.join(known)} at {folder.url}. "
            f"{folder.describe_fresh_start()} To change that federation, name one of its clusters."
        )
    if port and not hosts:
        hosts = (url.hostname or "", *known_hosts)
    update_credentials_folder(
        folder,
        is_running=exists,
        has_new_address=has_other_server,
        # If the command only changes the address and names no clusters, it must not restore members
        # that were removed.
        add=list_initial_members(clusters) if clusters or not (exists and hosts) else (),
        server_hosts=hosts,
        port=port or (None if has_other_server else url.port) or PORT,
    )
    if not exists:
        click.echo(f"Start nats-server in {folder.server}: nats-server --config nats.conf")
        click.echo(f"If NATS runs in Kubernetes, apply {folder.server / 'secret.json'} instead.")


@nats.command(
    epilog=format_help_epilog(
        ("mcs nats add c3", ""),
        ("mcs nats add ann --role operator", "for a person"),
    )
)
@_member_options
def add(*, nats_dir: str, role: str, names: tuple[str, ...]) -> None:
    """Create NATS credentials for new clusters or users, and reload the NATS server."""
    update_credentials_folder(
        open_existing_credentials_folder(nats_dir), add=build_nats_members(role, names)
    )


@nats.command(
    epilog=format_help_epilog(
        ("mcs nats remove c3", ""),
        notes="The NATS server closes all connections that use these credentials. The command "
        "reports when the change has taken effect. The old credentials stay invalid even "
        "if you add the same name again. To remove a cluster from scheduling, use `mcs "
        "cluster remove`.",
    )
)
@_member_options
def remove(*, nats_dir: str, role: str, names: tuple[str, ...]) -> None:
    """Revoke and delete the NATS credentials of clusters or users."""
    remove_nats_members(nats_dir, role, names)


@nats.command(
    epilog=format_help_epilog(
        ("mcs nats renew", "run at least every four months (see `mcs nats list`)")
    )
)
@nats_dir_option
def renew(*, nats_dir: str) -> None:
    """Renew the certificates that are past two thirds of their lifetime.

    Cluster certificates from early versions of mcs do not support TLS between relays. The command
    replaces those certificates too.

    The command also upgrades the NATS configuration and the streams of an earlier version of mcs.
    """
    folder = open_existing_credentials_folder(nats_dir)
    if folder.list_clusters_without_relay_tls():
        print_warning(
            "with the new certificates, relays require TLS from each other: upgrade the relays of "
            "all clusters before you apply the certificates"
        )
    update_credentials_folder(folder, enable_relay_tls=True)


@nats.command(name="list", epilog=format_help_epilog(("mcs nats list", "")))
@nats_dir_option
@output_option()
def list_members(*, nats_dir: str, output: str) -> None:
    """List everyone who has NATS credentials, and when their certificates expire."""
    from mcs.commands.cli_support.output import echo_columns, echo_data

    members = open_existing_credentials_folder(nats_dir).list_members()
    rows = [(each.role, each.name, members[each].not_valid_after_utc) for each in members]
    if output in DATA_FORMATS:
        echo_data(
            [{"role": role, "name": name, "expires": end} for role, name, end in rows], output
        )
    else:
        cells = ((role, name, f"{end:%Y-%m-%d}") for role, name, end in rows)
        echo_columns([("ROLE", "NAME", "EXPIRES"), *cells])
    if expiring := [
        f"{role} {name}" for role, name, end in rows if end <= utc_now() + _EXPIRY_WARNING
    ]:
        print_warning(
            f"certificates have expired or expire within {_EXPIRY_WARNING.days} days "
            f"({', '.join(expiring)}): run `mcs nats renew`"
        )
