"""A package is installed once, however many tests need it first."""

import os
import threading

import pytest

from tools.installation import debian_packages
from tools.installation.debian_packages import NotInstalled, install
from tools.installation.parts import cache_folder

APT = """#!/bin/sh
echo "$@" >>{folder}/asked
case "$*" in *install*) sleep 0.1; printf '#!/bin/sh' >{folder}/tool; chmod +x {folder}/tool;; esac
"""


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The only folder with programs, beside those of the shell."""
    monkeypatch.setattr(debian_packages, "LOCK", tmp_path / "packages")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setenv("PATH", f"{tmp_path}:/bin")
    return tmp_path


def script(path, text):
    path.write_text(text)
    path.chmod(0o755)


def test_two_that_need_a_program_at_once_install_it_once(folder):
    script(folder / "apt-get", APT.format(folder=folder))
    both = [threading.Thread(target=install, args=({"tool": "tools"},)) for _ in range(2)]
    for each in both:
        each.start()
    for each in both:
        each.join()

    asked = (folder / "asked").read_text().splitlines()
    assert [line.split()[-1] for line in asked] == ["update", "tools"]


def test_a_failed_installation_says_why(folder):
    script(folder / "apt-get", "#!/bin/sh\necho no such package >&2; exit 100")

    with pytest.raises(NotInstalled, match="no such package"):
        install({"tool": "tools"})


def test_each_user_has_a_lock():
    """One user cannot open the file of another in /tmp."""
    assert debian_packages.LOCK.parent == cache_folder()


def test_only_root_installs(folder, monkeypatch):
    script(folder / "apt-get", "#!/bin/sh")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)

    with pytest.raises(NotInstalled, match="only root"):
        install({"tool": "tools"})
