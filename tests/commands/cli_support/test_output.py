"""Untrusted text reaches the terminal without control characters."""

import io
import json

import pytest

from mcs.commands.cli_support.output import SanitizingConsole, echo_json
from mcs.query.status.model import build_status
from mcs.query.status.status_table import format_status
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import bad, build_text, replace_control_characters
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
