"""Generator for the sample output in docs/observability/capacity-planning.md.

Run it with `python -m tests.docs.capacity_planning`.
"""

import re
import shlex

from click import unstyle
from click.testing import CliRunner

from mcs.cli import mcs_group
from tests.docs.pages import DOCS

PAGE = DOCS / "observability" / "capacity-planning.md"
EXAMPLE = re.compile(r"^```console\n\$ mcs (.+)\n(?:.*\n)*?```$", re.MULTILINE)


def render_page():
    """Return the text of the page with the current output of its example commands."""
    return EXAMPLE.sub(lambda match: run_example(match[1]), PAGE.read_text())


def run_example(arguments):
    runner = CliRunner(env={"TTY_COMPATIBLE": "1", "COLUMNS": "80"})
    result = runner.invoke(mcs_group, shlex.split(arguments), catch_exceptions=False)
    assert result.exit_code == 0, result.output
    lines = [line.rstrip() for line in unstyle(result.stdout).splitlines()]
    printed = re.sub(r"\n{3,}", "\n\n", "\n".join(lines)).strip()
    return f"```console\n$ mcs {arguments}\n{printed}\n```"


if __name__ == "__main__":
    PAGE.write_text(render_page())
