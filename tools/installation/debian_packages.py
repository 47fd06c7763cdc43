"""Installation of missing programs from Debian packages.

A file lock serializes the installations, because apt-get fails while another instance is running.
"""

import os
import shutil
import subprocess
from collections.abc import Mapping

from tools.installation.parts import get_cache_folder
from tools.process.locks import lock_exclusively

# The lock is in the user's own cache, because other users could not open a shared file in /tmp.
LOCK = get_cache_folder() / "debian-packages"


class NotInstalled(RuntimeError):
    """A program is missing, and apt-get cannot install it. The message gives the reason."""


def install(packages: Mapping[str, str]) -> None:
    """Install the Debian package of each program that is not on PATH.

    Args:
        packages: The package name for each program.

    Raises:
        NotInstalled: apt-get is missing or failed, or the current user is not root.
    """
    with lock_exclusively(LOCK):
        missing = [package for program, package in packages.items() if not shutil.which(program)]
        if not missing:
            return
        names = ", ".join(missing)
        if not shutil.which("apt-get"):
            raise NotInstalled(f"install {names} manually: apt-get is not available")
        if os.geteuid() != 0:
            raise NotInstalled(f"install {names} manually: only root can run apt-get")
        for arguments in (["update"], ["install", "-y", "--no-install-recommends", *missing]):
            command = ["apt-get", "-qq", "-o", "DPkg::Lock::Timeout=300", *arguments]
            environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
            done = subprocess.run(
                command, env=environment, capture_output=True, text=True, check=False
            )
            if done.returncode != 0:
                raise NotInstalled(f"{' '.join(command)} failed:\n{done.stdout}{done.stderr}")
