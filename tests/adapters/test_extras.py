"""Tests that installation advice names the missing package, and never `mcs` itself.

The name `mcs` on PyPI belongs to an unrelated project.
"""

import re
import shlex
import sys
import tomllib
from pathlib import Path

import pytest

from mcs.adapters import extras
from mcs.adapters.extras import REQUIREMENTS, format_extra_install_hint

ROOT = Path(__file__).parents[2]
SEARCHED = ("*.md", "Makefile", "Dockerfile")
SEARCHED_FOLDERS = (".github", "deploy", "docs", "examples", "mcs", "tools")
TEXT_SUFFIXES = {".html", ".js", ".md", ".py", ".tpl", ".txt", ".yaml"}
INSTALLS_BY_NAME = re.compile(
    r"""
    \b(pip3?\ install | pipx\ (install|run) | uv\ (add|tool\ (install|run)) | uvx)
        (?![^\n]*--no-index) (\ +-[\w=-]+)* \ +['"]?mcs(?![\w./-]|(\[[\w,]+\])?\ @)
    | (?<![\w./-])mcs\[[\w,]+\](?!\ @)
    | install\ mcs\ with\ (its|the)\ extra
    """,
    re.VERBOSE,
)


@pytest.mark.parametrize(
    ("text", "is_wrong"),
    [
        ("pip install 'mcs[demo]' brings one", True),
        ("python -m pip install --upgrade mcs==0.1.0", True),
        ("pipx install mcs", True),
        ("add `mcs[otel,parquet]` to your requirements", True),
        ("install mcs with its extra `otel`", True),
        ("pip install '.[parquet]'", False),
        ("pip install mcs-0.1.0-py3-none-any.whl", False),
        ("pip install 'mcs[demo] @ file:///src'", False),
    ],
)
def test_the_documentation_check_detects_commands_that_pip_install_mcs_by_package_name(
    text, is_wrong
):
    assert bool(INSTALLS_BY_NAME.search(text)) == is_wrong


def test_no_source_file_or_documentation_advises_to_pip_install_mcs_by_package_name():
    files = [file for pattern in SEARCHED for file in ROOT.glob(pattern)]
    for folder in SEARCHED_FOLDERS:
        files += [file for file in (ROOT / folder).rglob("*") if file.suffix in TEXT_SUFFIXES]

    wrong = [
        f"{file.relative_to(ROOT)}: {found[0]}"
        for file in files
        for found in INSTALLS_BY_NAME.finditer(file.read_text())
    ]

    assert wrong == []


def test_only_the_extras_module_mentions_pip_install():
    files = (ROOT / "mcs").rglob("*.py")

    assert [file.name for file in files if "pip install" in file.read_text()] == ["extras.py"]


def test_the_packages_suggested_for_a_missing_extra_match_the_requirements_in_pyproject():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    advised = {extra: [requirement] for extra, requirement in REQUIREMENTS.items()}

    assert advised == project["optional-dependencies"]


@pytest.mark.parametrize(
    ("has_pip", "installer"),
    [
        (True, ["/my env/python", "-m", "pip", "install"]),
        (False, ["uv", "pip", "install", "--python", "/my env/python"]),
    ],
)
def test_the_advised_install_command_targets_the_python_environment_that_runs_mcs(
    monkeypatch, has_pip, installer
):
    monkeypatch.setattr(sys, "executable", "/my env/python")
    monkeypatch.setattr(extras, "find_spec", lambda _: has_pip)

    command = format_extra_install_hint("demo").split("`")[1]

    assert shlex.split(command) == [*installer, REQUIREMENTS["demo"]]


def test_the_krew_plugin_suggests_installing_mcs_from_source_to_get_a_missing_extra(monkeypatch):
    monkeypatch.setattr(sys, "frozen", True, raising=False)

    assert "`pip install '.[parquet]'`" in format_extra_install_hint("parquet")
