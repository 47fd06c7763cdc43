"""Extracts the code of a released version from Git, so that a test can run that version."""

import io
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

REPOSITORY = Path(__file__).parents[2]
RELEASE_BY_SCHEMA = {10: "202b983", 20: "e8f8c85"}
"""The release of each older schema that a scheduler can hold."""
HELD_SCHEMAS = [
    pytest.param(schema, marks=() if schema == max(RELEASE_BY_SCHEMA) else pytest.mark.soak)
    for schema in RELEASE_BY_SCHEMA
]
"""These schemas as test parameters. Only the previous release is tested outside the soak tier."""


def extract_release(commit, tmp_path_factory):
    """Return the environment variables with which `python -m mcs` runs a released version."""
    folder = tmp_path_factory.getbasetemp() / f"release-{commit}"
    if not folder.exists():
        command = ["git", "-C", str(REPOSITORY), "archive", commit, "mcs", "deploy/helm"]
        archived = subprocess.run(command, capture_output=True, check=False)
        if archived.returncode:
            pytest.fail(f"commit {commit} is not in this clone: run `git fetch --unshallow`")
        with tarfile.open(fileobj=io.BytesIO(archived.stdout)) as archive:
            archive.extractall(folder, filter="data")
    return {"PYTHONPATH": str(folder), "PYTHONSAFEPATH": "1"}


def run_python(environment, *arguments):
    """Run Python with additional environment variables, and return the completed process."""
    return subprocess.run(
        [sys.executable, *map(str, arguments)],
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=False,
    )
