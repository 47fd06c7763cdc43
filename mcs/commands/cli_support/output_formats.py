"""The option `-o/--output`, and the flags `--json` and `--csv` that abbreviate it."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, Final, cast

import click

from mcs.commands.cli_support.options import (
    F,
    combine_options,
    is_on_command_line,
    option_with_env_var,
)

DATA_FORMATS: Final = ("json", "yaml")
"""The formats that `echo_data` prints."""


def output_option(
    *formats: str, flags: tuple[str, ...] = ("json",), envvar: str | None = None
) -> Callable[[F], F]:
    """Return a decorator that adds `-o/--output` to a command, as the parameter `output`.

    Args:
        *formats: The formats that the command supports, starting with the default. Without any,
            they are `table`, `json` and `yaml`.
        flags: The formats that also have a flag of their own, such as `--json` with `MCS_JSON`.
        envvar: The environment variable of `--output`. Most commands have none, because a format
            that suits one command would make another command fail.
    """
    formats = formats or ("table", *DATA_FORMATS)
    options = combine_options(
        option_with_env_var(
            "--output",
            type=click.Choice(formats, case_sensitive=False),
            default=formats[0],
            envvar=envvar,
            help="Output format.",
        ),
        *(
            option_with_env_var(
                f"--{name}", f"as_{name}", is_flag=True, hidden=True, help=f"Same as -o {name}."
            )
            for name in flags
        ),
    )

    def decorate(command: F) -> F:
        @functools.wraps(command)
        def run(*arguments: Any, **values: Any) -> Any:
            chosen = {f"as_{name}": name for name in flags if values.pop(f"as_{name}")}
            values["output"] = _choose_format({**chosen, "output": values["output"]})
            return command(*arguments, **values)

        return cast("F", options(run))

    return decorate


def _choose_format(formats: dict[str, str]) -> str:
    """Return the output format that `--output` or a flag such as `--json` selects.

    `formats` maps the name of each of these click parameters to the format that it selects.

    Raises:
        click.UsageError: The command line selects several formats.
    """
    typed = sorted({each for name, each in formats.items() if is_on_command_line(name)})
    if len(typed) > 1:
        raise click.UsageError(f"cannot print both {typed[0]} and {typed[1]}: choose one format")
    # The command line takes precedence over environment variables such as MCS_JSON.
    return next(iter(typed or formats.values()))
