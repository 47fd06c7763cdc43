"""The locked packages have wheels for every platform on which a release is built."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[2]
JOBS = yaml.safe_load((ROOT / ".github/workflows/release.yaml").read_text())["jobs"]

# The values are uv's platform names, in which the number is the glibc version.
RUNNER_PLATFORMS = {
    "ubuntu-24.04": "x86_64-manylinux_2_39",
    "ubuntu-24.04-arm": "aarch64-manylinux_2_39",
    "macos-15": "aarch64-apple-darwin",
    "macos-15-intel": "x86_64-apple-darwin",
}
IMAGE_PLATFORMS = {
    "linux/amd64": "x86_64-manylinux_2_36",
    "linux/arm64": "aarch64-manylinux_2_36",
}
PLATFORMS = RUNNER_PLATFORMS | IMAGE_PLATFORMS


def list_builds():
    """Return each release runner and image platform, paired with its Python version."""
    builds = []
    for job in JOBS.values():
        options = [step.get("with", {}) for step in job["steps"]]
        (python,) = [each["python-version"] for each in options if "python-version" in each]
        runners = job["strategy"]["matrix"]["runner"] if "strategy" in job else [job["runs-on"]]
        builds += [(runner, python) for runner in runners]
    python = re.search(r"ARG PYTHON=python:([\d.]+)", (ROOT / "Dockerfile").read_text())[1]
    platforms = re.search(r"--platform (\S+)", (ROOT / "Makefile").read_text())[1]
    return builds + [(platform, python) for platform in platforms.split(",")]


def test_the_list_of_builds_contains_exactly_the_supported_platforms():
    assert {name for name, _ in list_builds()} == PLATFORMS.keys()


@pytest.mark.index
@pytest.mark.parametrize(("name", "python"), list_builds())
def test_the_lock_files_can_be_installed_from_wheels_alone(name, python, tmp_path):
    locks = sorted((ROOT / "deploy/image").glob("*requirements.txt"))
    command = [
        *(sys.executable, "-m", "uv", "pip", "install", "--dry-run", f"--target={tmp_path}"),
        *(f"--python={sys.executable}", f"--python-version={python}"),
        *(f"--python-platform={PLATFORMS[name]}", "--only-binary=:all:", "--require-hashes"),
        *(f"--requirement={lock}" for lock in locks),
    ]
    environment = {**os.environ, "MACOSX_DEPLOYMENT_TARGET": "15.0"}

    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    assert "+ cryptography==" in done.stderr
