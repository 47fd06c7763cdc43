"""Exports an earlier commit, which a benchmark then measures as its baseline."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Final

from bench.report import print_progress

ROOT: Final = Path(__file__).parents[1]
"""The source tree of this checkout."""


def export_commit(commit: str, folder: Path) -> bool:
    """Export a commit into an existing folder, and compile its C kernel.

    Returns:
        Whether the commit is available. If it is not, a message explains how to get it.
    """
    try:
        archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    except (OSError, subprocess.CalledProcessError):
        print_progress(
            f"commit {commit} is not available, so the results have no baseline: "
            "run the benchmark in a full Git clone, or run `git fetch --unshallow`"
        )
        return False
    subprocess.run(["tar", "-xf", "-"], input=archive, cwd=folder, check=True)
    # The commit's own build hook compiles the kernel, and prints a warning if it cannot.
    build = [sys.executable, "-m", "hatchling", "build", "--hooks-only", "--target", "wheel"]
    subprocess.run(build, cwd=folder, stdout=sys.stderr, check=True)
    return True
