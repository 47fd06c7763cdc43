"""Scripts outside of this repository import some modules of `tools` by a short name."""

import importlib
import subprocess
import sys

import pytest

import tools


@pytest.mark.parametrize(("alias", "name"), tools._ALIASES.items())
def test_an_alias_and_the_full_name_import_the_same_module(alias, name):
    module = importlib.import_module(alias)

    assert module is importlib.import_module(name)
    assert module is getattr(tools, alias.removeprefix("tools."))


def test_an_unknown_module_is_still_an_import_error():
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("tools.unknown")


def test_a_module_alias_can_be_run_as_a_program():
    command = [sys.executable, "-m", "tools.parts", "no-such-part"]

    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert "no-such-part" in done.stderr
    assert "Traceback" not in done.stderr
