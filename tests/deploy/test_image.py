"""The container image contains only locked dependencies."""

import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from mcs import __version__

ROOT = Path(__file__).parents[2]
LOCKS = ROOT / "deploy" / "image"
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
DOCKERFILE = (ROOT / "Dockerfile").read_text().replace("\\\n", "")
PLATFORMS = [
    {"sys_platform": system, "platform_machine": machine, "python_full_version": python}
    for system, machine in (("linux", "x86_64"), ("darwin", "x86_64"), ("darwin", "arm64"))
    for python in ("3.11.0", "3.13.0")
]


def applies(requirement, platform):
    return requirement.marker is None or requirement.marker.evaluate(platform)


def locked(name):
    """Return the requirements in a lock file, each with its number of hashes."""
    text = (LOCKS / name).read_text().replace("\\\n", "")
    return {
        Requirement(line.partition(" --hash")[0]): len(re.findall(r"--hash=sha256:\w{64}", line))
        for line in text.splitlines()
    }


@pytest.mark.parametrize(
    ("lock", "declared"),
    [
        ("requirements.txt", PROJECT["project"]["dependencies"]),
        ("requirements.txt", PROJECT["project"]["optional-dependencies"]["otel"]),
        ("build-requirements.txt", PROJECT["dependency-groups"]["image"]),
        ("build-requirements.txt", PROJECT["dependency-groups"]["compiler"]),
        ("build-requirements.txt", PROJECT["build-system"]["requires"]),
    ],
)
def test_lock_files_satisfy_the_requirements_in_pyproject(lock, declared):
    found = locked(lock)
    for requirement in map(Requirement, declared):
        name = requirement.name.replace("_", "-")
        for platform in (each for each in PLATFORMS if applies(requirement, each)):
            pins = [pin for pin in found if pin.name == name and applies(pin, platform)]
            versions = [str(pin.specifier)[2:] for pin in pins]
            assert versions, f"{name} is not locked: run make lock"
            assert all(map(requirement.specifier.contains, versions)), f"{name}: run make lock"


@pytest.mark.parametrize("lock", ["requirements.txt", "build-requirements.txt"])
def test_every_locked_package_has_one_version_and_hashes(lock):
    for pin, hashes in locked(lock).items():
        assert [each.operator for each in pin.specifier] == ["=="], pin
        assert hashes, pin
    assert "://" not in (LOCKS / lock).read_text()


def test_image_build_installs_only_locked_packages():
    installs = re.findall(r"pip (?:--python \S+ )?(?:install|wheel|download) [^&\n]*", DOCKERFILE)

    assert len(installs) == 4
    for command in installs:
        lock = re.search(r"--require-hashes --requirement (\S+)", command)
        local = "--no-deps" in command and re.search(r"--no-index|--no-build-isolation", command)
        assert (ROOT / lock[1]).exists() if lock else local, command
    assert "PIP_ONLY_BINARY=:all:" in DOCKERFILE


def test_image_tag_in_the_dockerfile_comment_matches_the_version():
    assert set(re.findall(r"mcs:([\w.]+)", DOCKERFILE)) == {__version__}


def test_dockerignore_allows_only_the_files_that_the_build_needs():
    rules = (ROOT / ".dockerignore").read_text().splitlines()
    kept = {rule.removeprefix("!") for rule in rules if rule.startswith("!")}
    sources = {"deploy/image", "mcs", "hatch_build.py", "pyproject.toml", "README.md", "LICENSE"}
    history = {
        f".git/{name}" for name in ("HEAD", "index", "objects", "packed-refs", "refs", "shallow")
    }

    assert "*" in rules
    assert kept == {*sources, *history, ".gitignore"}
