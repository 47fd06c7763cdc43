"""Tests of the plugin that resets fixtures before a test is retried."""

import subprocess
import sys
from pathlib import Path

import pytest

MODULE = """
import pytest

pytestmark = [{marks}]
tries = []

@pytest.fixture(scope="{scope}")
def cluster():
    print("<start>")
    yield []
    print("<end>")

@pytest.fixture(scope="module")
def objects(cluster):
    return cluster

@pytest.mark.parametrize("name", ["a", "b"])
def test_fails_at_first(objects, name):
    print(f"<{{name}} finds {{len(objects)}}>")
    objects.append(name)
    tries.append(name)
    assert tries.count(name) == 2
"""


def steps(folder, scope="module", marks=""):
    (folder / "test_some.py").write_text(MODULE.format(scope=scope, marks=marks))
    options = ["-p", "tests.repeats", "--reruns=1", "-s", "--tb=no", "-o", "markers=in_order"]
    command = [sys.executable, "-m", "pytest", f"--rootdir={folder}", *options, folder]
    root = Path(__file__).parents[1]
    output = subprocess.run(command, cwd=root, capture_output=True, text=True, check=True).stdout
    return ", ".join(part.partition(">")[0] for part in output.split("<")[1:])


@pytest.mark.parametrize("scope", ["module", "package"])
def test_retrying_the_first_test_of_a_module_recreates_its_fixtures(tmp_path, scope):
    expected = "start, a finds 0, end, start, a finds 0, b finds 1, b finds 2, end"
    assert steps(tmp_path, scope) == expected


def test_retrying_a_test_marked_in_order_keeps_its_fixtures(tmp_path):
    expected = "start, a finds 0, a finds 1, b finds 2, b finds 3, end"
    assert steps(tmp_path, marks="pytest.mark.in_order") == expected
