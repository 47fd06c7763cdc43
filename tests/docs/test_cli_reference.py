"""The command-line reference is generated from the commands, and the manual uses real commands."""

import re

import click

from mcs import errors
from mcs.cli import get_exit_code, mcs_group
from mcs.commands import ask, check, streams, verify
from mcs.query.audit import report
from tests.docs import cli_reference
from tests.docs.pages import PAGES, ROOT

# These options have no environment variable, because a confirmation must be typed each time.
WITHOUT_VARIABLE = {"help", "version", "confirm", "confirm_dead", "delete_pods", "dry_run"}
# The options that follow kubectl's conventions have a variable only in some commands, because
# `MCS_NAMESPACE`, `MCS_CLUSTER` and `MCS_OUTPUT` already had other meanings or values.
LIKE_KUBECTL = {"namespace", "all_namespaces", "output", "sort_by", "as_user", "as_groups"}
# These options were added after other commands had the same variables, which users may have set for
# those commands.
LATER = {
    "mcs status --since",
    "mcs status --at",
    "mcs status --cluster",
    "mcs get --cluster",
    "mcs get --since",
    "mcs get --selector",
    "mcs get --label-columns",
    "mcs get --show-labels",
    "mcs replay --cluster",
    "mcs log --until",
    "mcs usage --cluster",
    "mcs estimate --pool",
    "mcs estimate --grow-after",
    "mcs estimate --reserve-after",
    "mcs what-if --reserve-after",
    "mcs what-if --fair-sharing",
    "mcs what-if --weight",
}
# A variable that is set for a local scheduler or agent must not change an installation.
INSTALLING = {"mcs install", "mcs manifests agent", "mcs manifests scheduler"}
INSTALLED_SETTINGS = {
    *("--label", "--pool", "--reservable-percent", "--score", "--reserve-after", "--lost-after"),
    *("-f", "--set", "--restart-after", "--fair-sharing", "--weight"),
    *("--stuck-after", "--grow-after", "--grow-within", "--backoff", "--backoff-max"),
}


def test_the_reference_matches_the_command_definitions():
    assert cli_reference.PAGE.read_text() == cli_reference.render_page(), (
        "run python -m tests.docs.cli_reference"
    )


def test_the_reference_has_its_own_text_only_for_options_that_the_help_omits():
    """`test_older_forms.py` requires every other hidden option to be listed as an older form."""
    hidden = {
        option.opts[0]
        for _, command in cli_reference.walk(mcs_group)
        for option in cli_reference.list_options(command)
        if option.hidden
    }

    assert set(cli_reference.HIDDEN) <= hidden


def test_the_reference_lists_every_exit_code():
    of_errors = {
        get_exit_code(error.__new__(error))
        for error in vars(errors).values()
        if isinstance(error, type) and issubclass(error, errors.McsError)
    }
    of_commands = {
        value
        for module in (ask, check, streams, verify)
        for name, value in vars(module).items()
        if name.startswith("EXIT_") and isinstance(value, int)
    }
    interrupted = 130

    assert set(cli_reference.EXIT_CODES) == {
        *of_errors,
        *of_commands,
        *report.EXIT_CODES.values(),
        interrupted,
    }


def test_every_option_is_an_environment_variable_too():
    wrong = [
        f"{' '.join(path)}: {option.opts}"
        for path, command in cli_reference.walk(mcs_group)
        for option in command.params
        if isinstance(option, click.Option)
        and option.name not in WITHOUT_VARIABLE
        and (option.envvar or option.name not in LIKE_KUBECTL)
        and f"{' '.join(path)} {option.opts[0]}" not in LATER
        and not (" ".join(path) in INSTALLING and option.opts[0] in INSTALLED_SETTINGS)
        and option.envvar != "MCS_" + option.opts[0].strip("-").upper().replace("-", "_")
    ]

    assert wrong == []


def typed():
    """Find the page and the words of each mcs command line in the documentation."""
    fence = re.compile(r"^ *```\w*\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
    for page in PAGES:
        if page == cli_reference.PAGE:
            # This page is generated from the commands.
            continue
        text = page.read_text().replace("\\\n", " ")
        lines = [
            line.lstrip().removeprefix("$ ")
            for block in fence.findall(text)
            for line in block.split("\n")
        ]
        lines += re.findall(r"`([^`\n]+)`", fence.sub("", text))
        for line in lines:
            if re.match(r"mcs( |$)", line):
                # The options inside a command substitution belong to another program.
                own = re.sub(r"\$\([^)]*\)", "VALUE", line)
                yield page.name, re.split(r"\s+#|\s\\?\|(?!\|)| && |…|\s{2,}", own)[0].split()


def resolve(words):
    """Return the command that `words` call, and the words left."""
    command, rest = mcs_group, words[1:]
    while isinstance(command, click.Group) and rest and not rest[0].startswith("-"):
        # A form like `mcs manifests agent|scheduler` names several commands.
        names = rest[0].split("|")
        found = [command.get_command(click.Context(command), name) for name in names]
        if None in found:
            return None, rest
        command, rest = found[0], rest[1:]
    return command, rest


def test_every_command_line_in_the_documentation_names_commands_and_options_that_exist():
    wrong = []
    for page, words in typed():
        command, rest = resolve(words)
        known = set() if command is None else {"--help", "--version"}
        known |= {name for each in getattr(command, "params", ()) for name in each.opts}
        asked = {word.strip("[],").split("=")[0] for word in rest if re.match(r"\[?-.", word)}
        if command is None or not asked <= known:
            wrong.append(f"{page}: {' '.join(words)}")

    assert wrong == []


def test_every_make_target_in_the_documentation_exists():
    targets = set(re.findall(r"^([a-z0-9-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    asked = {
        target
        for page in PAGES
        for target in re.findall(r"(?:`|\$ )make ([a-z0-9-]+)", page.read_text())
    }

    assert asked
    assert asked <= targets
