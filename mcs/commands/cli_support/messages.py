"""Prints errors, warnings and notes on standard error, in the format that all commands share.

An error reads `mcs: CAUSE: REMEDY`, and a warning reads `mcs: warning: CAUSE: REMEDY`.
"""

from __future__ import annotations

import logging
import re
import sys
from pathlib import Path
from typing import Final

import click

from mcs.text.styled_text import replace_control_characters

_SUGGESTED_COMMAND: Final = re.compile(r"(`|run: |^  )mcs(?= )", re.MULTILINE)


def get_program_name() -> str:
    """Return the name under which the user started the program: `mcs` or `kubectl mcs`."""
    return "kubectl mcs" if Path(sys.argv[0]).name == "kubectl-mcs" else "mcs"


def use_program_name(text: str) -> str:
    """Rewrite the commands that a message suggests to `kubectl mcs` if mcs runs as that plugin.

    A suggested command follows a backtick or `run: `, or is indented on a line of its own.
    """
    return _SUGGESTED_COMMAND.sub(rf"\g<1>{get_program_name()}", text)


def print_error(text: str) -> None:
    """Print why a command failed.

    Commands do not call this function. They raise an exception, which the main function prints.
    """
    _print(click.style("mcs: ", fg="red", bold=True), text)


def print_warning(text: str) -> None:
    """Print a problem that does not stop the command."""
    _print(click.style("mcs: warning: ", fg="yellow", bold=True), text)


def print_note(text: str) -> None:
    """Print an informational message on standard error, for example that a list is empty."""
    _print("", text)


def print_log_records_as_warnings() -> None:
    """Print log records with the prefix `mcs: warning:`, unless a command configures logging."""
    logging.lastResort = _WarningHandler(logging.WARNING)


class _WarningHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        print_warning(self.format(record))


def _print(prefix: str, text: str) -> None:
    click.echo(prefix + use_program_name(replace_control_characters(text)), err=True)
