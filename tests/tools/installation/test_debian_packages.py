"""Tests of installing Debian packages, with a fake apt-get."""

import os
import threading

import pytest

from tools.installation import debian_packages
from tools.installation.debian_packages import NotInstalled, install
from tools.installation.parts import get_cache_folder

APT = """#!/bin/sh
echo "$@" >>{folder}/calls
case "$*" in *install*) sleep 0.1; printf '#!/bin/sh' >{folder}/tool; chmod +x {folder}/tool;; esac
"""


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """Return a folder for fake programs, which precedes /bin as the only other entry of PATH."""
    monkeypatch.setattr(debian_packages, "LOCK", tmp_path / "packages")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setenv("PATH", f"{tmp_path}:/bin")
    return tmp_path


def script(path, text):
    path.write_text(text)
    path.chmod(0o755)


def test_concurrent_installations_install_a_package_only_once(folder):
    script(folder / "apt-get", APT.format(folder=folder))
    both = [threading.Thread(target=install, args=({"tool": "tools"},)) for _ in range(2)]
    for thread in both:
        thread.start()
    for thread in both:
        thread.join()

    calls = (folder / "calls").read_text().splitlines()
    assert [line.split()[-1] for line in calls] == ["update", "tools"]


def test_a_failed_installation_reports_the_output_of_apt_get(folder):
    script(folder / "apt-get", "#!/bin/sh\necho no such package >&2; exit 100")

    with pytest.raises(NotInstalled, match="no such package"):
        install({"tool": "tools"})


def test_the_apt_lock_file_is_in_the_users_cache():
    """A lock in /tmp would fail, because one user cannot open another user's file there."""
    assert debian_packages.LOCK.parent == get_cache_folder()


def test_installing_a_package_requires_root(folder, monkeypatch):
    script(folder / "apt-get", "#!/bin/sh")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)

    with pytest.raises(NotInstalled, match="only root"):
        install({"tool": "tools"})
