"""``mcs completion bash|zsh|fish``: the script by which a shell completes command lines."""

from __future__ import annotations

from typing import Final

import click
from click.shell_completion import get_completion_class

from mcs.commands.cli_support.options import epilog

VARIABLE: Final = "_MCS_COMPLETE"
"""The environment variable by which the script asks mcs (see click's documentation)."""


@click.command(
    epilog=epilog(
        (". <(mcs completion bash)", "in ~/.bashrc"),
        (". <(mcs completion zsh)", "in ~/.zshrc, after compinit"),
        ("mcs completion fish > ~/.config/fish/completions/mcs.fish", ""),
        notes="The completion of kubectl completes `kubectl mcs`, too.",
    )
)
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def completion(shell: str) -> None:
    """Print the completion script for a shell.

    It completes commands, options, files, and the clusters and pods in the log.
    """
    found = get_completion_class(shell)
    assert found is not None
    program = click.get_current_context().find_root().command
    click.echo(found(program, {}, "mcs", VARIABLE).source())
