"""`mcs help`: prints the help of a command."""

from __future__ import annotations

import click

from mcs.commands.cli_support.options import format_help_epilog


@click.command(epilog=format_help_epilog(("mcs help why", ""), ("mcs help cluster cordon", "")))
@click.argument("names", metavar="[COMMAND]...", nargs=-1)
def help(names: tuple[str, ...]) -> None:
    """Print the help of a command, or the list of all commands."""
    context = click.get_current_context().find_root()
    for name in names:
        group = context.command
        # Once a command has no subcommands, ignore the remaining words. For example, `mcs help why
        # train-0` prints the help of `mcs why`.
        if not isinstance(group, click.Group):
            break
        command = group.get_command(context, name)
        if command is None:
            raise click.NoSuchCommand(name, ctx=context)
        context = click.Context(command, parent=context, info_name=name)
    click.echo(context.get_help())
