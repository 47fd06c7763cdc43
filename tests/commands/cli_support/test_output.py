"""Output keeps names on one line, and untrusted text loses its control characters."""

import io
import json

import pytest
import yaml
from rich.console import Group
from rich.padding import Padding
from rich.text import Text

from mcs.commands.cli_support.output import (
    SanitizingConsole,
    create_console,
    echo_columns,
    echo_data,
    echo_json,
)
from mcs.query.status.model import build_status
from mcs.query.status.status_table import format_status
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import bad, build_text, replace_control_characters
from mcs.text.tables import create_table
from tests.log_builder import World, proxy

NASTY = "\x1b]0;owned\x07\x1b[2J\x9b31m\u202e\r\x00"


def printed(renderable):
    console = SanitizingConsole(file=io.StringIO(), width=200, force_terminal=True)
    console.print(renderable)
    return console.file.getvalue()


def test_untrusted_control_characters_are_replaced_but_styles_are_kept():
    text = printed(to_rich_text(build_text(bad(f"a{NASTY}b"))))

    assert "owned" in text
    assert "\x1b[1;31m" in text
    assert not set("\x07\x9b\u202e\r\x00") & set(text)
    assert "\x1b]" not in text
    assert "\x1b[2J" not in text


def test_the_status_replaces_control_characters_in_pod_names():
    world = World()
    world.join("c1", proxies=[proxy("u1", name=f"a{NASTY}")])
    world.cycle()

    text = printed(format_status(build_status(world.state, now_s=0)))

    assert "a\ufffd]0;owned" in text


def test_json_output_escapes_control_characters(capsys):
    echo_json({"name": NASTY})

    written = capsys.readouterr().out
    assert json.loads(written) == {"name": NASTY}
    assert replace_control_characters(written) == written


@pytest.mark.parametrize("text", ["", "a\tb\nc", "é ✗ → 日本"])
def test_printable_text_tabs_and_newlines_are_unchanged(text):
    assert replace_control_characters(text) == text


SENTENCE = "the pod does not fit on any node because every node lacks free accelerators right now"


def build_report(name):
    table = create_table("POD", "COUNT", "REASON", right=("COUNT",))
    table.add_row(name, "1 2", SENTENCE)
    return Group(Text(f"{name} {SENTENCE}"), table, Padding(Group(Text(name), table), (0, 0, 0, 4)))


@pytest.mark.parametrize("length", [10, 50, 63, 253])
def test_a_terminal_wraps_only_at_spaces(length, monkeypatch, capsys):
    for variable, value in {"TTY_COMPATIBLE": "1", "COLUMNS": "80", "TERM": "dumb"}.items():
        monkeypatch.setenv(variable, value)
    name = ("train-" * 50)[: length - 1] + "x"

    create_console().print(build_report(name))

    text = capsys.readouterr().out
    assert text.count(name) == 4
    assert all(text.count(word) == 3 for word in ("accelerators", "lacks", "now"))
    assert " \n" not in text
    assert length > 50 or max(map(len, text.splitlines())) <= 80


def test_a_pipe_gets_unwrapped_lines_without_padding(monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", "40")

    create_console().print(build_report("train"))

    assert capsys.readouterr().out.splitlines() == [
        *(f"train {SENTENCE}", "", "POD     COUNT   REASON", f"train     1 2   {SENTENCE}", ""),
        *("    train", "", "    POD     COUNT   REASON", f"    train     1 2   {SENTENCE}", ""),
    ]


def test_plain_columns_are_aligned_and_sanitized(capsys):
    echo_columns([("NAME", "NODE"), ("日本語", ""), ("a\nb\x1b", "n1")])

    assert capsys.readouterr().out == "NAME     NODE\n日本語\na␤b\ufffd     n1\n"


def test_yaml_keeps_strings_that_look_like_other_values(capsys):
    value = {"names": ["1e3", "y", "0o7", "null", NASTY, SENTENCE * 2], "count": 3}

    echo_data(value, "yaml")

    written = capsys.readouterr().out
    assert yaml.safe_load(written) == value
    assert written.startswith("names:\n- '1e3'\n- 'y'\n- '0o7'\n- 'null'\n")
    assert SENTENCE * 2 in written
    assert replace_control_characters(written) == written
