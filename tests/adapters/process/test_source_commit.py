"""Every way to build mcs from its source code records the Git commit."""

import os
import shutil
import subprocess
import sys
import tarfile
import zipfile

import pytest

from tests.support.releases import REPOSITORY, run_python

pytestmark = pytest.mark.needs("git")

MODULE = "mcs/adapters/process/source_commit.py"
FILES = (
    *(MODULE, "mcs/__init__.py", "mcs/decisions/capacity/kernel.c", "hatch_build.py"),
    *("pyproject.toml", "README.md", "LICENSE", ".gitattributes", ".gitignore", "Makefile"),
)


def git(folder, *arguments):
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
    command = ["git", "-C", folder, *identity, "-c", "commit.gpgsign=false", *arguments]
    return subprocess.check_output(command, text=True).strip()


@pytest.fixture
def clone(tmp_path):
    """Return a repository with the files of mcs that take part in a build."""
    folder = tmp_path / "clone"
    for name in FILES:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(REPOSITORY / name, folder / name)
    git(folder, "init", "--quiet")
    git(folder, "add", ".")
    git(folder, "commit", "--quiet", "--message=first")
    return folder


def get_label(clone):
    return git(clone, "rev-parse", "HEAD")[:12]


def identify(tree):
    code = "import runpy, sys; print(runpy.run_path(sys.argv[1])['identify_build']('1.0'))"
    return run_python({}, "-c", code, tree / MODULE).stdout.strip()


def build(tree, target="wheel", **variables):
    """Build a package without the C kernel, and return the folder with its unpacked files."""
    output = tree.with_name(f"{tree.name}-{target}")
    command = [sys.executable, "-m", "hatchling", "build", "--target", target, "-d", output]
    environment = os.environ | {"CC": "false", **variables}
    subprocess.run(command, cwd=tree, env=environment, check=True, capture_output=True)
    (package,) = output.iterdir()
    if target == "wheel":
        with zipfile.ZipFile(package) as archive:
            assert archive.namelist().count(MODULE) == 1
            archive.extractall(output)
        return output
    with tarfile.open(package) as archive:
        assert sum(name.endswith(MODULE) for name in archive.getnames()) == 1
        archive.extractall(output, filter="data")
    return output / package.name.removesuffix(".tar.gz")


def copy_docker_context(clone):
    """Copy the files that `.dockerignore` allows."""
    context = clone.with_name("context")
    lines = (REPOSITORY / ".dockerignore").read_text().splitlines()
    for name in (line[1:] for line in lines if line.startswith("!")):
        if (clone / name).exists():
            (context / name).parent.mkdir(parents=True, exist_ok=True)
            (shutil.copytree if (clone / name).is_dir() else shutil.copy)(
                clone / name, context / name
            )
    return context


def change(clone, kind):
    name = {"new file": "mcs/new.py", "other file": "Makefile"}.get(kind, "mcs/__init__.py")
    if kind != "none":
        with (clone / name).open("a") as file:
            file.write("# changed\n")
    if kind == "staged":
        git(clone, "add", ".")


@pytest.mark.parametrize(
    ("kind", "suffix"),
    [
        ("none", ""),
        ("other file", ""),
        ("edited", ".modified"),
        ("staged", ".modified"),
        ("new file", ".modified"),
    ],
)
def test_a_checkout_its_wheel_and_the_wheel_of_the_image_name_the_commit(clone, kind, suffix):
    change(clone, kind)
    before = git(clone, "status", "--porcelain")
    expected = f"1.0+{get_label(clone)}{suffix}"

    assert identify(clone) == expected
    assert identify(build(clone)) == expected
    # The base image has no `git`.
    assert identify(build(copy_docker_context(clone), PATH="")) == expected
    assert git(clone, "status", "--porcelain") == before


def test_a_wheel_from_a_source_distribution_names_the_commit(clone):
    change(clone, "edited")

    assert identify(build(build(clone, "sdist"))) == f"1.0+{get_label(clone)}.modified"


def test_a_git_archive_and_its_wheel_name_the_commit(clone, tmp_path):
    git(clone, "archive", "--output", tmp_path / "source.tar", "HEAD")
    with tarfile.open(tmp_path / "source.tar") as archive:
        archive.extractall(tmp_path / "source", filter="data")

    assert identify(tmp_path / "source") == f"1.0+{get_label(clone)}"
    assert identify(build(tmp_path / "source")) == f"1.0+{get_label(clone)}"


def test_a_copy_inside_another_repository_does_not_report_that_repository(clone):
    shutil.copytree(clone / "mcs", clone / "vendor/mcs")

    assert identify(clone / "vendor") == "1.0"


def test_the_image_of_a_worktree_builds_without_a_commit(clone):
    git(clone, "worktree", "add", "--quiet", clone.parent / "linked/tree")

    assert identify(build(copy_docker_context(clone.parent / "linked/tree"), PATH="")) == "1.0"


def test_two_builds_of_one_commit_are_identical(clone):
    other = clone.with_name("other")
    git(clone.parent, "clone", "--quiet", clone, other)

    first, second = (next(build(each).glob("*.whl")).read_bytes() for each in (clone, other))

    assert first == second
