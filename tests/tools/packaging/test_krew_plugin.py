"""Krew installs the plug-in, and kubectl finds it."""

import os
import subprocess

import pytest
import yaml

from mcs import __version__
from tools.installation import parts
from tools.packaging.krew_plugin import build, manifest


def run(*command, **environment):
    done = subprocess.run(
        command, capture_output=True, text=True, check=False, env=os.environ | environment
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.needs("git", "krew", "kubernetes")
def test_krew_installs_the_plug_in_and_kubectl_runs_it(tmp_path):
    archive = build(tmp_path)
    page = tmp_path / "mcs.yaml"
    page.write_text(yaml.safe_dump(manifest(tmp_path, "https://example.com")))
    index = tmp_path / "index"  # krew wants one, and clones it
    run("git", "init", "--quiet", str(index))
    who = ("-c", "user.name=test", "-c", "user.email=test@example.com")
    run("git", "-C", str(index), *who, "commit", "--quiet", "--allow-empty", "--message=empty")
    krew, root = parts.locate("krew")["krew"], tmp_path / "krew"

    run(
        *(str(krew), "install", f"--manifest={page}", f"--archive={archive}"),
        KREW_ROOT=str(root),
        KREW_DEFAULT_INDEX_URI=str(index),
    )

    kubectl = parts.locate("kubernetes")["kubectl"]
    answer = run(str(kubectl), "mcs", "--version", PATH=f"{root / 'bin'}:{os.environ['PATH']}")
    assert answer == f"mcs, version {__version__}\n"
