"""Identifies the Git commit from which this copy of mcs was built.

`hatch_build.py` runs this file on its own, so it must import only the standard library.
"""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Final

SOURCE_PATHS: Final = ("mcs", "pyproject.toml")
"""The paths in which an uncommitted change makes a build count as modified."""

# `git archive` replaces the placeholder with the commit's hash, because of `.gitattributes`.
# `hatch_build.py` replaces the whole line in a wheel or a source distribution.
_RECORDED_COMMIT: Final = "$Format:%H$"
_ROOT: Final = Path(__file__).parents[3]
_HASH_LENGTH: Final = 12


def identify_commit() -> str:
    """Return a label such as `e8f8c85a1b2c` or `e8f8c85a1b2c.modified`, or "" if it is unknown."""
    if not _RECORDED_COMMIT.startswith("$"):
        commit, _, suffix = _RECORDED_COMMIT.partition(".")
        return format_commit(commit, is_modified=bool(suffix))
    # Without this test, Git would report on any repository that happens to contain this folder.
    if not (_ROOT / ".git").exists():
        return ""
    try:
        commit = _run_git("rev-parse", "HEAD")
        changes = _run_git("status", "--porcelain", "--untracked-files=normal", *SOURCE_PATHS)
    except (OSError, subprocess.SubprocessError):
        return ""
    return format_commit(commit, is_modified=bool(changes))


def format_commit(commit: str, *, is_modified: bool) -> str:
    """Return the label for a commit's hash."""
    return commit[:_HASH_LENGTH] + (".modified" if is_modified else "")


def identify_build(version: str) -> str:
    """Add the commit to a version number, as in `0.1.0+e8f8c85a1b2c`, if the commit is known."""
    commit = identify_commit()
    return f"{version}+{commit}" if commit else version


def _run_git(*arguments: str) -> str:
    command = ["git", "--no-optional-locks", "-C", str(_ROOT), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=10)  # noqa: S603 (no untrusted input)
    return done.stdout.strip()
