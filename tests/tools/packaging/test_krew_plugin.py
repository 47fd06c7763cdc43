"""A test that Krew installs the plugin and that kubectl runs it."""

import os
import subprocess

import pytest
import yaml

from mcs import __version__
from tools.installation import parts
from tools.packaging.krew_plugin import build_krew_manifest, build_plugin_archive


def run(*command, **environment):
    done = subprocess.run(
        command, capture_output=True, text=True, check=False, env=os.environ | environment
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.needs("git", "krew", "kubernetes")
def test_krew_installs_the_plug_in_and_kubectl_runs_it(tmp_path):
    archive = build_plugin_archive(tmp_path)
    manifest_file = tmp_path / "mcs.yaml"
    manifest_file.write_text(yaml.safe_dump(build_krew_manifest(tmp_path, "https://example.com")))
    # Krew requires a plugin index to clone, even when it installs from a local manifest.
    index = tmp_path / "index"
    run("git", "init", "--quiet", str(index))
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
    run("git", "-C", str(index), *identity, "commit", "--quiet", "--allow-empty", "--message=empty")
    krew, root = parts.locate("krew")["krew"], tmp_path / "krew"

    run(
        *(str(krew), "install", f"--manifest={manifest_file}", f"--archive={archive}"),
        KREW_ROOT=str(root),
        KREW_DEFAULT_INDEX_URI=str(index),
    )

    kubectl = parts.locate("kubernetes")["kubectl"]
    output = run(str(kubectl), "mcs", "--version", PATH=f"{root / 'bin'}:{os.environ['PATH']}")
    assert output == f"mcs, version {__version__}\n"
