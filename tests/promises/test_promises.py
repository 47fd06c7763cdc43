"""Everything that worked with a released version still works with this version."""

import json
import pkgutil
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from tests.promises import RELEASES, offers

FOLDER = Path(__file__).parent
INTERFACES = sorted(FOLDER.glob("*.json"))
PROGRAMS = sorted(FOLDER.glob("program_of_*.py"))

every = pytest.mark.parametrize("release", INTERFACES, ids=lambda path: path.stem)
now = cache(offers.offers)


def promised(release, kind):
    found = json.loads(release.read_text())[kind]
    assert found
    return found


def test_every_release_has_a_recorded_interface_and_exported_logs():
    assert {path.stem for path in INTERFACES} == set(RELEASES)
    assert set(RELEASES) <= {path.name for path in FOLDER.parent.glob("histories/exports/*")}


@every
@pytest.mark.parametrize("kind", ["keys", "helm_values"])
def test_no_public_name_of_a_released_version_was_removed(release, kind):
    assert set(promised(release, kind)) - set(now()[kind]) == set()


@every
@pytest.mark.parametrize("kind", ["commands", "printed", "metrics"])
def test_no_option_field_or_label_of_a_released_version_was_removed(release, kind):
    gone = {
        name: set(parts) - set(now()[kind].get(name, ()))
        for name, parts in promised(release, kind).items()
        if name not in now()[kind] or set(parts) - set(now()[kind][name])
    }

    assert gone == {}, "hide an option and map it to the new one"


@every
def test_exit_codes_keep_their_meaning(release):
    assert promised(release, "exit_codes").items() <= now()["exit_codes"].items()


@every
def test_the_python_api_of_each_released_version_can_still_be_imported_and_called(release):
    wrong = []
    for path, known in promised(release, "python").items():
        try:
            found = offers.parameters(pkgutil.resolve_name(path))
        except (ImportError, AttributeError):
            wrong.append(f"{path} is gone: import it there from its new place")
            continue
        names, had = ({each.strip("!") for each in some} for some in (found, known))
        if "kwargs" not in names and had - names:
            wrong.append(f"{path} does not take {had - names}")
        if required := {each.strip("!") for each in found if each.endswith("!")} - had:
            wrong.append(f"{path} needs {required}: give it a default")

    assert wrong == []


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda path: path.stem)
def test_a_program_written_for_a_released_version_still_runs(program):
    environment = {"PYTHONPATH": str(offers.ROOT), "PYTHONWARNINGS": "error"}
    done = subprocess.run(
        [sys.executable, program], env=environment, capture_output=True, text=True, check=False
    )

    assert done.returncode == 0, done.stderr
