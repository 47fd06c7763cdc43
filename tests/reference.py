"""Writes docs/reference.md from the definitions of the commands: `python -m tests.reference`."""

import inspect
import re
from pathlib import Path

import click

from mcs.cli import mcs_group
from mcs.commands.cli_support.options import (
    ENVIRONMENT_NOTE,
    nats_options,
    process_options,
    reading_options,
)

PAGE = Path(__file__).parents[1] / "docs" / "reference.md"

HEAD = """\
# Reference

All commands and options, as in `mcs COMMAND --help`.
You can also set options with environment variables, such as `MCS_NATS_DIR` for `--nats-dir`.

`python -m tests.reference` writes this page.
"""

SHARED = {
    "NATS options": nats_options,
    "Log options": reading_options,
    "Process options": process_options,
}


def options_of(decorator):
    """Return the options that a decorator adds to a command."""
    return shown(click.command(decorator(lambda: None)))


def shown(command):
    """Return a command's options, without the hidden ones."""
    return [each for each in command.params if isinstance(each, click.Option) and not each.hidden]


def walk(command, path=("mcs",)):
    """Yield every command below `command`, with its path of names."""
    context = click.Context(command)
    yield path, command
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            yield from walk(command.get_command(context, name), (*path, name))


def page():
    """Return the text of the page."""
    parts, shared = [HEAD], {}
    for title, decorator in SHARED.items():
        rows = [row(each) for each in options_of(decorator)]
        own = [each for each in rows if each not in shared]
        shared |= dict.fromkeys(own, title)
        parts.append("\n".join([f"## {title}", "", *table(own)]))
    parts += [section(path, command, shared) for path, command in walk(mcs_group)]
    return "\n".join(parts).rstrip() + "\n"


def section(path, command, shared):
    usage = " ".join([*path, *command.collect_usage_pieces(click.Context(command))])
    lines = [f"## {' '.join(path)}", "", prose(command.help or ""), "", f"`{usage}`", ""]
    rows = [row(each) for each in shown(command) if each.name not in ("help", "version")]
    lines += table([each for each in rows if each not in shared])
    if groups := dict.fromkeys(shared[each] for each in rows if each in shared):
        links = (f"[{each}](#{each.lower().replace(' ', '-')})" for each in groups)
        lines += [f"Also: {', '.join(links)}.", ""]
    for paragraph in re.split(r"\n\s*\n", (command.epilog or "").replace("\b\n", "").strip()):
        first, *rest = paragraph.split("\n")
        if first == "Examples:":
            lines += ["```text", *(line[2:].rstrip() for line in rest), "```", ""]
        elif paragraph not in ("", ENVIRONMENT_NOTE):
            lines += [" ".join(paragraph.split()), ""]
    return "\n".join(lines)


def table(rows):
    head = ["| option | default | |", "|---|---|---|"]
    return [*head, *rows, ""] if rows else []


def prose(text):
    """Paragraphs of a help text, each on one line."""
    paragraphs = re.split(r"\n\s*\n", inspect.cleandoc(text).replace("\b", "").strip())
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs)


def row(option):
    names = ", ".join(f"`{name}`" for name in (*option.opts, *option.secondary_opts))
    if isinstance(option.type, click.Choice):
        names += " " + "\\|".join(f"`{choice}`" for choice in option.type.choices)
    elif option.metavar and not option.is_flag:
        names += f" {option.metavar}"

    default = option.get_default(click.Context(click.Command("x")), call=False)
    nothing = default is None or default is False or default in ("", ())
    unset = nothing or "Sentinel" in type(default).__name__
    written = "" if unset else f"`{default}`"
    text = (option.help or "").replace("|", "\\|")
    return f"| {names} | {written} | {text} |"


if __name__ == "__main__":
    PAGE.write_text(page())
