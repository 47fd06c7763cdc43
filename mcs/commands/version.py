"""`mcs version`: prints the versions of this program, the scheduler and the agents."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click

import mcs
from mcs.commands.cli_support.messages import print_note
from mcs.commands.cli_support.options import (
    format_help_epilog,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.errors import NotInstalled

if TYPE_CHECKING:
    from mcs.query.versions import FederationVersions


@click.command(
    epilog=format_help_epilog(
        ("mcs version", "check whether an upgrade has reached every cluster"),
        ("mcs version --client", "do not connect to NATS"),
        ("mcs version -o json | jq -r .client.version", ""),
        notes="For the meaning of the format versions, see docs/reference/formats.md.",
    )
)
@option_with_env_var("--client", is_flag=True, help="Print only the version of this program.")
@output_option()
@reading_options
def version(*, client: bool, output: str, **options: Any) -> None:
    """Print the versions of this program, the scheduler and the agents.

    Each version is followed by the Git commit of the build, and by `.modified` if the source code
    had uncommitted changes.

    Without NATS credentials, the command prints only the version of this program.
    """
    from mcs.adapters.process.source_commit import identify_build
    from mcs.commands.cli_support.output import echo_data
    from mcs.query.versions import parse_build

    build = identify_build(mcs.__version__)
    formats = _list_client_formats()
    federation = None
    if output not in DATA_FORMATS:
        click.echo(f"Client:     {build} ({_format_formats(formats)})")
    try:
        federation = None if client else _read_federation_versions(options)
    finally:
        # Like kubectl, print the version of the client even if the server is unavailable.
        if output in DATA_FORMATS:
            scheduler, agents = (
                (federation.scheduler, federation.agents) if federation else (None, [])
            )
            own = parse_build(build) | formats
            echo_data({"client": own, "scheduler": scheduler, "agents": agents}, output)
    if federation is not None and output not in DATA_FORMATS:
        _print_federation_versions(federation)


def _list_client_formats() -> dict[str, int]:
    from mcs.adapters.archive.format import VERSION
    from mcs.events import SCHEMA
    from mcs.log.snapshot_format import FORMAT
    from mcs.projections.state import RULES

    return {
        "schema": SCHEMA,
        "rules": RULES,
        "snapshot_format": FORMAT,
        "export_format": VERSION,
    }


def _format_formats(formats: dict[str, int]) -> str:
    return ", ".join(f"{name.replace('_', ' ')} {number}" for name, number in formats.items())


def _read_federation_versions(options: dict[str, Any]) -> FederationVersions | None:
    from mcs.commands.cli_support.queries import run_query

    try:
        return run_query(pop_log_source(options), lambda history: history.versions())
    except NotInstalled:
        print_note("The versions of the scheduler and the agents require NATS credentials.")
        return None


def _print_federation_versions(versions: FederationVersions) -> None:
    from mcs.commands.cli_support.output import echo_columns
    from mcs.events.held_schemas import HOLD_VALUE

    scheduler, agents = versions.scheduler, versions.agents
    if scheduler is None:
        click.echo("Scheduler:  none has been active yet")
    else:
        held = " held" if scheduler.holds_schema else ""
        formats = f"(schema {scheduler.schema}{held}, rules {scheduler.rules})"
        echo_columns([(f"Scheduler:  {scheduler.format_build() or 'unknown'} {formats}",)])
    if agents:
        rows = (
            (each.cluster, each.format_build(), str(each.schema or ""), each.kubernetes)
            for each in agents
        )
        known = ([cell or "unknown" for cell in row] for row in rows)
        click.echo()
        echo_columns([("CLUSTER", "AGENT", "SCHEMA", "KUBERNETES"), *known])
    if versions.schemas.is_held:
        print_note(
            f"Note that {versions.schemas.describe_hold()}. To end the hold, run `mcs install` or "
            f"`helm upgrade` for the scheduler's cluster with --set {HOLD_VALUE}=null."
        )
    if not all(each.version for each in (scheduler, *agents) if each is not None):
        print_note(
            "The event log lacks some versions, for example because old events were trimmed. To "
            "see an agent's version, run `kubectl exec -n mcs-system deployment/mcs-agent -- mcs "
            "version --client` in its cluster."
        )
