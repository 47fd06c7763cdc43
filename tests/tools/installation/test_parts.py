"""Tests of how Go programs are taken from PATH, downloaded, or built into the cache."""

import os
import sys
from pathlib import Path

import pytest

from tools.installation import parts


@pytest.fixture
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv("MCS_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", "")
    monkeypatch.delenv("KUBEBUILDER_ASSETS", raising=False)
    monkeypatch.delenv("MCS_KUBERNETES", raising=False)
    return tmp_path / "cache"


@pytest.fixture
def builds(monkeypatch):
    """Replace the Go compiler with a fake, and return the list in which it records its builds."""
    made = []

    def build(title, command, folder):
        made.append(title)
        Path(command[command.index("-o") + 1]).write_text(folder.name)

    monkeypatch.setattr(parts, "_run_build", build)
    monkeypatch.setattr(parts, "locate_go", lambda cache: cache / "go")
    return made


def write_fake_program(folder, program, output):
    folder.mkdir(exist_ok=True)
    (folder / program).write_text(f"#!/bin/sh\necho '{output}'\n")
    (folder / program).chmod(0o755)


@pytest.mark.parametrize("name", parts.PARTS)
def test_every_program_is_declared_as_a_tool_in_its_go_mod(name):
    text = (parts.MODULES / name / "go.mod").read_text()
    assert parts.get_version(name).startswith("v")
    for package in parts.PARTS[name].packages.values():
        assert f"\t{package}\n" in text or f"tool {package}\n" in text


def test_a_go_program_is_built_once_and_then_taken_from_the_cache(cache, builds):
    first = parts.locate("etcd")
    assert builds == ["etcd v3.6.5"]
    assert first["etcd"].is_relative_to(cache)
    assert parts.locate("etcd") == first
    assert len(builds) == 1


def test_a_third_party_controller_is_built_only_if_it_is_requested_by_name(
    cache, builds, monkeypatch
):
    monkeypatch.setattr(parts, "PARTS", {name: parts.PARTS[name] for name in ("etcd", "kueue")})
    monkeypatch.setattr(sys, "argv", ["parts"])
    parts.main()
    assert (parts.is_built("etcd"), parts.is_built("kueue")) == (True, False)

    monkeypatch.setattr(sys, "argv", ["parts", "kueue"])
    parts.main()
    assert parts.is_built("kueue")


def test_only_programs_that_are_missing_from_the_cache_are_built(cache, builds):
    parts.locate("kubernetes")["kubectl"].unlink()
    builds.clear()
    parts.locate("kubernetes")
    assert builds == [f"kubectl {parts.get_version('kubernetes')}"]


def test_a_preinstalled_program_is_used_if_it_has_the_required_minor_version(
    cache, builds, tmp_path, monkeypatch
):
    minor = parts.get_version("kubernetes").rpartition(".")[0]
    write_fake_program(tmp_path / "assets", "kube-apiserver", f"Kubernetes {minor}.0")
    write_fake_program(tmp_path / "assets", "kubectl", "Client Version: v1.12.3")
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(tmp_path / "assets"))
    found = parts.locate("kubernetes")
    assert found["kube-apiserver"] == tmp_path / "assets" / "kube-apiserver"
    assert found["kubectl"].is_relative_to(cache)
    assert len(builds) == 5


def test_the_mcs_kubernetes_variable_selects_another_kubernetes_version(
    cache, builds, tmp_path, monkeypatch
):
    for program in parts.PARTS["kubernetes"].packages:
        write_fake_program(tmp_path / "assets", program, "v1.33.4")
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(tmp_path / "assets"))
    assert parts.locate("kubernetes")["kubelet"].is_relative_to(cache)

    monkeypatch.setenv("MCS_KUBERNETES", "1.33")
    assert parts.get_kubernetes_minor() == (1, 33)
    assert parts.locate("kubernetes")["kubelet"] == tmp_path / "assets" / "kubelet"


def test_selecting_the_default_kubernetes_minor_version_uses_its_pinned_patch_version(
    cache, monkeypatch
):
    pinned = parts.get_version("kubernetes")
    monkeypatch.setenv("MCS_KUBERNETES", pinned.removeprefix("v").rpartition(".")[0])

    assert parts.get_version("kubernetes") == pinned
    assert not cache.exists()


@pytest.fixture
def micromamba(tmp_path, monkeypatch):
    """Return a function that puts a shell script on PATH as a fake micromamba."""

    def install(script):
        (tmp_path / "micromamba").write_text(f"#!/bin/sh\nPATH={os.defpath}\n{script}\n")
        (tmp_path / "micromamba").chmod(0o755)
        monkeypatch.setenv("PATH", str(tmp_path))

    return install


def test_a_program_on_conda_forge_is_downloaded_in_its_pinned_version(cache, builds, micromamba):
    micromamba("""
        for each; do case $each in --prefix=*) bin=${each#*=}/bin;; esac; done
        mkdir -p "$bin" && echo "$@" > "$bin/helm"
    """)

    arguments = parts.locate("helm")["helm"].read_text().split()

    assert f"kubernetes-helm=={parts.get_version('helm').removeprefix('v')}" in arguments
    assert builds == []


@pytest.mark.parametrize(("selected", "asked"), [("1.32", "1.32.*"), ("1.32.3", "1.32.3")])
def test_another_kubernetes_version_is_downloaded_once_and_without_go(
    cache, micromamba, monkeypatch, selected, asked
):
    def run_go(arguments, folder):
        pytest.fail(f"go {arguments[0]} was run")

    monkeypatch.setattr("tools.installation.kubernetes_module._run_go", run_go)
    monkeypatch.setenv("MCS_KUBERNETES", selected)
    programs = " ".join(parts.PARTS["kubernetes"].packages)
    micromamba(f"""
        for each; do case $each in --prefix=*) bin=${{each#*=}}/bin;; esac; done
        mkdir -p "$bin"
        for each in {programs}; do echo "$@" > "$bin/$each"; done
    """)

    paths = parts.locate("kubernetes")

    assert f"kubernetes-server=={asked}" in paths["kube-apiserver"].read_text().split()
    micromamba("exit 1")
    assert parts.locate("kubernetes") == paths


@pytest.mark.parametrize("script", [None, "echo no network >&2; exit 1"])
def test_a_program_is_compiled_if_micromamba_is_missing_or_fails(
    cache, builds, micromamba, capsys, script
):
    if script:
        micromamba(script)

    assert parts.locate("helm")["helm"].exists()
    assert builds == [f"helm {parts.get_version('helm')}"]
    assert ("no network" if script else "micromamba is not installed") in capsys.readouterr().err


def test_linker_flags_embed_the_kubernetes_version():
    flags = parts._format_linker_flags(parts.PARTS["kubernetes"], "v1.36.3")
    assert "-X k8s.io/component-base/version.gitVersion=v1.36.3" in flags
    assert "-X k8s.io/client-go/pkg/version.gitMinor=36" in flags


def test_a_failed_build_reports_the_compiler_output(tmp_path):
    with pytest.raises(parts.BuildFailed, match="no such compiler"):
        parts._run_build("x", ["sh", "-c", "echo no such compiler; exit 1"], tmp_path)


def test_the_mcs_kubernetes_variable_selects_an_exact_version(cache, monkeypatch):
    def write_module(version, folder):
        folder.mkdir()
        (folder / "go.mod").write_text(f"require k8s.io/kubernetes {version}\n")

    monkeypatch.setattr("tools.installation.kubernetes_module.write_module", write_module)
    monkeypatch.setenv("MCS_KUBERNETES", "1.33.2")

    assert parts.get_version("kubernetes") == "v1.33.2"
