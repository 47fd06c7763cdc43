"""Download of prebuilt programs from conda-forge with micromamba."""

import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path


class DownloadFailed(RuntimeError):
    """A download from conda-forge failed, or micromamba is not installed."""


def download(packages: Iterable[str], version: str, programs: Iterable[str], folder: Path) -> None:
    """Put programs from conda-forge packages into an existing folder.

    The programs must be self-contained, as Go programs are, because the rest of the conda
    environment is deleted.

    Args:
        packages: The names of the packages.
        version: The version of all packages, such as `1.34.3`, or `1.32.*` for the newest patch.
        programs: The programs to take from the packages.
        folder: The destination.

    Raises:
        DownloadFailed: micromamba is missing or failed.
    """
    micromamba = shutil.which("micromamba")
    if micromamba is None:
        raise DownloadFailed("micromamba is not installed")
    with tempfile.TemporaryDirectory(dir=folder.parent, prefix=".conda-") as scratch:
        environment = Path(scratch) / "environment"
        # Do not add `--quiet`, because that option also suppresses the error messages.
        command = [
            *(micromamba, "create", "--yes", "--no-deps"),
            *(f"--root-prefix={scratch}", f"--prefix={environment}"),
            *("--override-channels", "--channel=conda-forge"),
            *(f"{package}=={version}" for package in packages),
        ]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise DownloadFailed(f"micromamba failed:\n{done.stderr.strip()}")
        for program in programs:
            (environment / "bin" / program).rename(folder / program)
