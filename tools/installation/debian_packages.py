"""Installs missing programs from Debian's packages, for one process after the other: apt-get fails
while another one installs.
"""

import os
import shutil
import subprocess
from collections.abc import Mapping

from tools.installation.parts import cache_folder
from tools.process.locks import exclusively

LOCK = cache_folder() / "debian-packages"  # in /tmp, no other user could open it


class NotInstalled(RuntimeError):
    """A program is missing, and apt-get cannot install it; the message gives the reason."""


def install(packages: Mapping[str, str]) -> None:
    """Install the packages (program → package) whose programs are missing. Raises NotInstalled."""
    with exclusively(LOCK):
        missing = [package for program, package in packages.items() if not shutil.which(program)]
        if not missing:
            return
        names = ", ".join(missing)
        if not shutil.which("apt-get"):
            raise NotInstalled(f"install {names}: there is no apt-get")
        if os.geteuid() != 0:
            raise NotInstalled(f"install {names}: only root can run apt-get")
        for arguments in (["update"], ["install", "-y", "--no-install-recommends", *missing]):
            command = ["apt-get", "-qq", "-o", "DPkg::Lock::Timeout=300", *arguments]
            environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
            done = subprocess.run(
                command, env=environment, capture_output=True, text=True, check=False
            )
            if done.returncode != 0:
                raise NotInstalled(f"{' '.join(command)} failed:\n{done.stdout}{done.stderr}")
