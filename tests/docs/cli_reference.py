"""Generates the manual's command-line reference: `python -m tests.docs.cli_reference`."""

import inspect
import re
from collections import Counter

import click

from mcs.cli import HIDDEN_COMMANDS, mcs_group
from mcs.commands.cli_support.options import (
    ENVIRONMENT_NOTE,
    nats_options,
    process_options,
    reading_options,
)
from mcs.commands.cli_support.processes import STOPPING_NOTE
from tests.docs.pages import DOCS, code, read_page, slug, table

PAGE = DOCS / "reference" / "cli.md"

HEAD = """\
# Command line

<!-- Do not edit this page. To regenerate it, see docs/contributing/documentation.md. -->

This page lists the commands and options of `mcs`.
For older commands and options that still work, see [Older forms](older-forms.md).
For examples, run `mcs help COMMAND`.
For values such as `5m` or `yesterday`, see [Times and durations](times.md).
"""

VARIABLES = """\
## Environment variables

You can set most options with environment variables.
For example, `MCS_NATS_DIR` sets `--nats-dir`, and `MCS_LOST_AFTER` sets `--lost-after`.
Options marked with † have no environment variable.

- An option on the command line overrides the variable.
- For an option without a value, such as `--json`, set the variable to `true`.
- For an option that may be repeated, separate the values with spaces, as in \
`MCS_LABEL="price=3 country=de"`.
- A variable applies to every command that has the option. For example, `MCS_NAMESPACE` affects \
both `mcs check` and `mcs ask`.
"""

EXIT_CODES = {
    0: ("All", "The command succeeded."),
    1: ("All", "A cluster rejected a request, or the command failed for another reason."),
    2: ("All", "An option, an argument or an input file is invalid."),
    3: ("All", "NATS is unavailable."),
    4: ("All", "The event log is missing or incomplete."),
    5: ("All", "The event log does not contain the pod, the cluster or the point in time."),
    6: ("`mcs streams apply`", "A stream still differs from the required settings."),
    7: ("`mcs verify`", "The event log was changed."),
    8: ("`mcs verify`", "No difference was found, but some decisions could not be recomputed."),
    9: ("`mcs check`", "At least one check failed."),
    10: ("`mcs ask`", "Some pods would have to wait."),
    11: ("`mcs ask`", "Some pods could not run in any cluster."),
    12: ("`mcs ask`", "mcs cannot tell whether some pods would start."),
    130: ("All", "The command was interrupted."),
}

NATS_NOTE = """\
Commands that connect to NATS accept these options.
If mcs created your NATS credentials, the options `--nats` and `--nats-dir` are enough.
The other options are for NATS accounts that you manage yourself.
Use only one of `--nats-creds`, `--nats-nkey` and `--nats-user`."""

SHARED = {
    "NATS options": (
        nats_options,
        NATS_NOTE,
    ),
    "Event log options": (
        reading_options,
        "These options make a command read the event log from a folder instead of from NATS.",
    ),
    "Process options": (
        process_options,
        f"Commands that run as a server accept these options.\n{STOPPING_NOTE}",
    ),
}

# The help repeats these formats for each option, whereas the page links to them once.
TIME_FORMATS = re.compile(
    r" Accepts a unit, as in \w+\."
    r"| Times are in UTC unless they have an offset\."
    r"|: a duration before now [^.]+"
)

# These subcommands of a hidden command have no replacement.
CURRENT_SUBCOMMANDS = {("manifests", "argo"), ("manifests", "kueue")}

# The current options that `--help` omits. Every other hidden option is an older form.
HIDDEN = {
    "--kustomize": "Not supported. Pipe the output of `kubectl kustomize` into `mcs ask -f -`.",
    "--nats-creds": "NATS credentials file with a user JWT and its seed.",
    "--nats-nkey": "File with the NKey seed of a NATS user.",
    "--nats-user": "User name for a login with a password.",
    "--nats-password": "Password for --nats-user. Prefer the variable `MCS_NATS_PASSWORD`, because "
    "other users of the machine can see command lines.",
    "--nats-ca": "CA certificate (PEM) that signed the certificate of the NATS server.",
    "--nats-cert": "TLS client certificate (PEM).",
    "--nats-key": "Private key for --nats-cert.",
    "--separate": "Whether to simulate separate clusters in addition to the federation.",
    "--webhook-service": "Name of the Service through which the API server reaches the webhook.",
    "--webhook-secret": "Name of the Secret that contains the webhook's certificate.",
}


def list_options(command):
    """Return a command's options, including the hidden ones, but not `--help` and `--version`."""
    return [
        each
        for each in command.params
        if isinstance(each, click.Option) and each.name not in ("help", "version")
    ]


def walk(command, path=("mcs",)):
    """Yield every command below `command`, with its path of names."""
    context = click.Context(command)
    yield path, command
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            yield from walk(command.get_command(context, name), (*path, name))


def read_settings():
    """Return the value, the option and the default of each row on the page of settings."""
    rows = table(read_page("reference/settings.md"))
    return [[code(cell) for cell in row[:3]] for row in rows if row[1].startswith("`--")]


def list_current_commands():
    """Return the path and the command of every runnable command that is not an older form."""
    return [
        (path, command)
        for path, command in walk(mcs_group)
        if not isinstance(command, click.Group)
        and (path[1] not in HIDDEN_COMMANDS or path[1:] in CURRENT_SUBCOMMANDS)
    ]


def list_current_options(command):
    return [each for each in list_options(command) if not each.hidden or each.opts[0] in HIDDEN]


def find_common_options(shared):
    """Return the description that most commands give to an option, if several commands do."""
    counts = Counter(
        (option.opts[0], render_row(option))
        for _, command in list_current_commands()
        for option in list_current_options(command)
        if render_row(option) not in shared
    )
    common = {}
    for (name, row), count in counts.most_common():
        if count > 1 and name not in {option for _, option, _ in read_settings()}:
            common.setdefault(name, row)
    return sorted(common.values())


def render_page():
    """Return the text of the page."""
    parts, shared = [HEAD, render_exit_codes(), VARIABLES], {}
    for title, (decorator, introduction) in SHARED.items():
        rows = map(render_row, list_current_options(click.command(decorator(lambda: None))))
        own = [each for each in rows if each not in shared]
        shared |= dict.fromkeys(own, title)
        parts.append("\n".join([f"## {title}", "", introduction, "", *render_table(own)]))
    common = find_common_options(shared)
    introduction = "Several commands accept the following options."
    parts.append("\n".join(["## Common options", "", introduction, "", *render_table(common)]))
    parts += [render_command(*each, shared, common) for each in list_current_commands()]
    return "\n".join(parts).rstrip() + "\n"


def render_exit_codes():
    rows = [f"| {code} | {commands} | {text} |" for code, (commands, text) in EXIT_CODES.items()]
    return "\n".join(
        ["## Exit codes", "", "| Code | Commands | Meaning |", "|---|---|---|", *rows, ""]
    )


def render_command(path, command, shared, common):
    """Return the section of one command.

    Args:
        path: The words that call the command.
        command: The command.
        shared: The title of the section that lists each shared option, by the option's table row.
        common: The rows of the table of common options.
    """
    usage = " ".join([*path, *command.collect_usage_pieces(click.Context(command))])
    lines = [f"## {' '.join(path)}", ""]
    for paragraph in split_paragraphs(inspect.cleandoc(command.help or "")):
        lines += [to_markdown(paragraph), ""]
    if not usage.rstrip().endswith("[OPTIONS]"):
        lines += [f"Usage: `{usage}`", ""]
    settings = {option for value, option, _ in read_settings() if value.startswith(f"{path[1]}.")}
    rows, names, links = [], [], []
    for option in list_current_options(command):
        row = render_row(option)
        if option.opts[0] in settings:
            links.append("the options in [Settings](settings.md)")
        elif row in shared:
            links.append(f"the [{name_in_sentence(shared[row])}](#{slug(shared[row])})")
        elif row in common:
            names.append(f"[`{option.opts[0]}`](#common-options)")
        else:
            rows.append(row)
    lines += render_table(rows)
    if names or links:
        *others, last = dict.fromkeys(names + links)
        listed = f"{', '.join(others)} and {last}" if others else last
        lines += [f"You can also pass {listed}.", ""]
    for paragraph in split_paragraphs(command.epilog or ""):
        if not paragraph.startswith(("Examples:", ENVIRONMENT_NOTE, STOPPING_NOTE)):
            lines += [to_markdown(paragraph), ""]
    return "\n".join(lines)


def name_in_sentence(title):
    return title if title.startswith("NATS") else title.lower()


def split_paragraphs(text):
    return filter(None, re.split(r"\n\s*\n", text.replace("\b\n", "").strip()))


def to_markdown(text):
    """Convert a paragraph of help text to one line of Markdown for a page in `docs/reference`."""
    # The parts at odd positions are code spans, in which Markdown has no special characters.
    parts = re.split(r"(`[^`]*`)", " ".join(text.split()))
    for index in range(0, len(parts), 2):
        part = re.sub(r"([*|])", r"\\\1", parts[index]).replace("<", "&lt;")
        part = re.sub(r"(?<![\w-])--[a-z]+(-[a-z]+)*", r"`\g<0>`", part)
        parts[index] = re.sub(r"docs/([\w/-]+\.md(#[\w-]+)?)", r"[\g<0>](../\1)", part)
    return "".join(parts)


def render_table(rows):
    return ["| Option | Description |", "|---|---|", *rows, ""] if rows else []


def render_row(option):
    """Return an option's table row, with † if the option has no environment variable."""
    names = ", ".join(f"`{name}`" for name in (*option.opts, *option.secondary_opts))
    text = HIDDEN[option.opts[0]] if option.hidden else TIME_FORMATS.sub("", option.help)
    if isinstance(option.type, click.Choice):
        *others, last = (f"`{choice}`" for choice in option.type.choices)
        text += f" The value is {', '.join(others)} or {last}."
    elif option.metavar and not option.is_flag:
        names += f" {option.metavar}"
    if option.required:
        text += " Required."
    elif default := render_default(option):
        text += f" Default: {default}."
    return f"| {names}{'' if option.envvar else '†'} | {to_markdown(text)} |"


def render_default(option):
    if isinstance(option.show_default, str):
        return option.show_default
    default = option.get_default(click.Context(click.Command("x")), call=False)
    if option.secondary_opts and default is not None:
        return f"`{(option.opts if default else option.secondary_opts)[0]}`"
    is_empty = default is None or default is False or default in ("", ())
    return "" if is_empty or "Sentinel" in type(default).__name__ else f"`{default}`"


if __name__ == "__main__":
    PAGE.write_text(render_page())
