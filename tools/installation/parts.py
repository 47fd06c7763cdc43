"""Provides the Go programs that tests need, and keeps them in a cache.

A part is a Go module under `tools/go/`. Its `tool` lines list the programs, and its go.mod pins
their version. `locate("kubernetes")` returns the paths of the programs. It takes each program from
the first of these sources that has it:

1. `KUBEBUILDER_ASSETS` or PATH, if the minor version matches.
2. The cache: `MCS_CACHE`, else `XDG_CACHE_HOME/mcs`, else `~/.cache/mcs`.
3. conda-forge, if the part names packages and micromamba is installed.
4. The Go compiler. On two cores, Kubernetes takes about fifteen minutes and Kueue about ten.

The cache has a folder for each part, version and content of its module, so it is never stale. A
file lock keeps parallel runs from building the same part twice. `MCS_KUBERNETES=1.37` selects
another minor version of Kubernetes. `python -m tools.installation.parts kueue` prints a part's
paths.
"""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

from tools.installation import conda_forge
from tools.installation.go_toolchain import go_command
from tools.process.locks import exclusively

MODULES = Path(__file__).parents[1] / "go"
_PROGRESS_INTERVAL_S = 15.0
# The linker strips debug information, so the compiler need not spend time on it.
_NO_DEBUG_INFO = "-gcflags=all=-dwarf=false"
_KUBERNETES_STAMPS = ("k8s.io/component-base/version", "k8s.io/client-go/pkg/version")


@dataclass(frozen=True, kw_only=True)
class Part:
    """Programs to build from one module: program name → Go package."""

    module: str
    packages: dict[str, str]
    stamps: tuple[str, ...] = ()
    version_arguments: dict[str, tuple[str, ...]] = field(default_factory=dict)
    links: dict[str, str] = field(default_factory=dict, repr=False)  # which modules lack
    edits: dict[str, tuple[str, str]] = field(default_factory=dict, repr=False)  # file → old, new
    conda_packages: tuple[str, ...] = field(default=(), repr=False)


PARTS = {
    "etcd": Part(
        module="go.etcd.io/etcd/server/v3",
        packages={"etcd": "go.etcd.io/etcd/server/v3"},
        version_arguments={"etcd": ("--version",)},
    ),
    "kwok": Part(
        module="sigs.k8s.io/kwok",
        packages={"kwok": "sigs.k8s.io/kwok/cmd/kwok"},
        stamps=("sigs.k8s.io/kwok/pkg/consts.Version={version}",),
        # Go's maps have no order. If pods come first, KWOK ends those of a node whose Lease
        # another process holds, in every second process.
        edits={
            "pkg/kwok/controllers/controller.go": (
                "for ref, stage := range c.conf.LocalStages {",
                (
                    "for _, ref := range []internalversion.StageResourceRef{nodeRef, podRef} {"
                    " stage := c.conf.LocalStages[ref]"
                ),
            )
        },
    ),
    "kubernetes": Part(
        module="k8s.io/kubernetes",
        packages={
            name: f"k8s.io/kubernetes/cmd/{name}"
            for name in (
                *("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
                *("kubectl", "kubelet", "kube-proxy"),
            )
        },
        stamps=tuple(
            f"{package}.{variable}"
            for package in _KUBERNETES_STAMPS
            for variable in (
                "gitVersion={version}",
                "gitMajor={major}",
                "gitMinor={minor}",
                "gitTreeState=clean",
            )
        ),
        version_arguments={
            "kube-apiserver": ("--version",),
            "kube-controller-manager": ("--version",),
            "kube-scheduler": ("--version",),
            "kubectl": ("version", "--client"),
            "kubelet": ("--version",),
            "kube-proxy": ("--version",),
        },
        conda_packages=("kubernetes-server", "kubernetes-node", "kubernetes-client"),
    ),
    "argo": Part(
        module="github.com/argoproj/argo-workflows/v3",
        packages={
            name: f"github.com/argoproj/argo-workflows/v3/cmd/{name}"
            for name in ("workflow-controller", "argoexec")
        },
        stamps=("github.com/argoproj/argo-workflows/v3.version={version}",),
        links={"workflow/executor/osspecific/signal_linux.go": "signal_darwin.go"},
    ),
    "natscli": Part(
        module="github.com/nats-io/natscli",
        packages={"nats": "github.com/nats-io/natscli/nats"},
        stamps=("main.version={version}",),
        version_arguments={"nats": ("--version",)},
    ),
    "helm": Part(
        module="helm.sh/helm/v4",
        packages={"helm": "helm.sh/helm/v4/cmd/helm"},
        stamps=("helm.sh/helm/v4/internal/version.version={version}",),
        version_arguments={"helm": ("version", "--short")},
        conda_packages=("kubernetes-helm",),
    ),
    "actionlint": Part(
        module="github.com/rhysd/actionlint",
        packages={"actionlint": "github.com/rhysd/actionlint/cmd/actionlint"},
        version_arguments={"actionlint": ("-version",)},
        conda_packages=("actionlint",),
    ),
    "coredns": Part(
        module="github.com/coredns/coredns", packages={"coredns": "mcs.local/tools/coredns"}
    ),
    "krew": Part(module="sigs.k8s.io/krew", packages={"krew": "sigs.k8s.io/krew/cmd/krew"}),
    "kueue": Part(
        module="sigs.k8s.io/kueue",
        packages={"kueue": "sigs.k8s.io/kueue/cmd/kueue"},
        stamps=("sigs.k8s.io/kueue/pkg/version.GitVersion={version}",),
    ),
    "karpenter": Part(
        module="sigs.k8s.io/karpenter", packages={"karpenter": "sigs.k8s.io/karpenter/kwok"}
    ),
    "tekton": Part(
        module="github.com/tektoncd/pipeline",
        packages={
            "tekton": "github.com/tektoncd/pipeline/cmd/controller",
            "entrypoint": "github.com/tektoncd/pipeline/cmd/entrypoint",
            "nop": "github.com/tektoncd/pipeline/cmd/nop",
        },
    ),
    "github-runners": Part(  # for its chart: the controller needs GitHub
        module="github.com/actions/actions-runner-controller", packages={}
    ),
    "jobset": Part(module="sigs.k8s.io/jobset", packages={"jobset": "sigs.k8s.io/jobset"}),
    "kuberay": Part(
        module="github.com/ray-project/kuberay/ray-operator",
        packages={"kuberay": "github.com/ray-project/kuberay/ray-operator"},
    ),
    "trainer": Part(
        module="github.com/kubeflow/trainer/v2",
        packages={"trainer": "github.com/kubeflow/trainer/v2/cmd/trainer-controller-manager"},
    ),
}

# What clusters may have; built by name only, since it takes long.
CONTROLLERS = ("kueue", "karpenter", "tekton", "jobset", "kuberay", "trainer")


class BuildFailed(RuntimeError):
    """The Go compiler or a download failed; the message shows the output."""


def locate(name: str) -> dict[str, Path]:
    """Paths of this part's programs, by name; missing ones are installed first."""
    part, minor = PARTS[name], _other_kubernetes(name) or version_of(name)
    offered = {program: _offered(program, part, minor) for program in part.packages}
    found = {program: path for program, path in offered.items() if path is not None}
    if len(found) < len(part.packages):
        folder = _folder(name)
        found = {program: found.get(program, folder / program) for program in part.packages}
        if not all(path.exists() for path in found.values()):
            with exclusively(folder):
                absent = [program for program, path in found.items() if not path.exists()]
                if absent and not _download(name, absent, folder):
                    _build(name, absent, folder)
    return found


def is_built(name: str) -> bool:
    """Whether the cache has all programs of this part."""
    return all((_folder(name) / program).exists() for program in PARTS[name].packages)


def source(name: str) -> Path:
    """The folder with the source of a part's module, which may have manifests, too."""
    part = PARTS[name]
    query = [str(go_command(cache_folder())), "mod", "download", "-json", part.module]
    answer = subprocess.run(query, cwd=_module(name), capture_output=True, text=True, check=False)
    if answer.returncode != 0:
        raise BuildFailed(f"downloading {part.module} failed:\n{answer.stderr}{answer.stdout}")
    return Path(json.loads(answer.stdout)["Dir"])


def version_of(name: str) -> str:
    """The version of a part in its go.mod."""
    return _version_in(_module(name), name)


def _version_in(module: Path, name: str) -> str:
    text = (module / "go.mod").read_text()
    match = re.search(
        rf"^(?:require)?\s*{re.escape(PARTS[name].module)} (v\S+)", text, re.MULTILINE
    )
    if match is None:
        raise BuildFailed(f"tools/go/{name}/go.mod does not require {PARTS[name].module}")
    return match.group(1)


def kubernetes_minor() -> tuple[int, int]:
    """The version of Kubernetes that is used, such as (1, 36)."""
    version = _other_kubernetes("kubernetes") or version_of("kubernetes")
    major, minor = version.removeprefix("v").split(".")[:2]
    return int(major), int(minor)


def _other_kubernetes(name: str) -> str:
    """The minor version, such as v1.33, that the environment selects in place of the pinned one."""
    wanted = os.environ.get("MCS_KUBERNETES", "")
    if not wanted or name != "kubernetes":
        return ""
    minor = f"v{wanted.removeprefix('v')}"
    return "" if _version_in(MODULES / name, name).startswith(f"{minor}.") else minor


def _module(name: str) -> Path:
    """The folder with a part's go.mod and go.sum; those of another Kubernetes are written first."""
    minor = _other_kubernetes(name)
    if not minor:
        return MODULES / name
    from tools.installation.kubernetes_module import newest_patch, write_module

    folder = cache_folder() / "modules" / f"kubernetes-{minor}"
    with exclusively(folder):
        if not (folder / "go.sum").exists():
            write_module(newest_patch(minor), folder)
    return folder


def cache_folder() -> Path:
    """The folder of built programs."""
    if explicit := os.environ.get("MCS_CACHE"):
        return Path(explicit)
    if general := os.environ.get("XDG_CACHE_HOME"):
        return Path(general) / "mcs"
    return Path.home() / ".cache" / "mcs"


def _folder(name: str) -> Path:
    """The folder of a part's programs."""
    return cache_folder() / f"{name}-{version_of(name)}-{_fingerprint(name)}"


def _fingerprint(name: str) -> str:
    digest = hashlib.sha256()
    for file in sorted(_module(name).iterdir()):
        digest.update(file.read_bytes())
    digest.update(repr(PARTS[name]).encode())
    for edit in PARTS[name].edits.items():
        digest.update(repr(edit).encode())
    return digest.hexdigest()[:12]


def _offered(program: str, part: Part, version: str) -> Path | None:
    """An installed program of the same minor version, if any."""
    if program not in part.version_arguments:
        return None
    folders = [os.environ.get("KUBEBUILDER_ASSETS", ""), os.environ.get("PATH", "")]
    path = shutil.which(program, path=os.pathsep.join(filter(None, folders)))
    if path is None:
        return None
    command = [path, *part.version_arguments[program]]
    answer = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    match = re.search(r"\bv?(\d+\.\d+)\.\d+", answer)
    return Path(path) if match and f"{version}.".startswith(f"v{match.group(1)}.") else None


def _download(name: str, programs: list[str], folder: Path) -> bool:
    """Download the programs from conda-forge, and return whether that succeeded."""
    packages, version = PARTS[name].conda_packages, version_of(name)
    if not packages:
        return False
    _say(f"downloading {name} {version} from conda-forge")
    folder.mkdir(parents=True, exist_ok=True)
    try:
        conda_forge.download(packages, version.removeprefix("v"), programs, folder)
    except conda_forge.DownloadFailed as error:
        _say(f"compiling {name} from source instead, because {error}")
        return False
    return True


def _build(name: str, programs: list[str], folder: Path) -> None:
    part, version = PARTS[name], version_of(name)
    folder.mkdir(parents=True, exist_ok=True)
    go = str(go_command(cache_folder()))
    with tempfile.TemporaryDirectory(dir=folder.parent, prefix=f".{name}-") as scratch:
        module = _module(name)
        changed = _change_source(name, module, Path(scratch))
        for program in programs:
            target = Path(scratch) / program
            command = [
                *(go, "build", "-trimpath", _NO_DEBUG_INFO, *changed),
                *("-ldflags", _linker_flags(part, version), "-o", str(target)),
                part.packages[program],
            ]
            _run_build(f"{program} {version}", command, module)
            target.rename(folder / program)  # atomic


def _change_source(name: str, module: Path, scratch: Path) -> list[str]:
    """Copy the part's source with its links and edits; returns the flags that build the copy."""
    part = PARTS[name]
    if not part.links and not part.edits:
        return []
    copy = scratch / "source"
    shutil.copytree(source(name), copy, copy_function=shutil.copyfile)
    for link, target in part.links.items():
        (copy / link).parent.chmod(0o755)
        (copy / link).symlink_to(target)
    for file, (old, new) in part.edits.items():
        text = (copy / file).read_text()
        if old not in text:
            raise BuildFailed(f"{part.module} {version_of(module.name)}: no {old!r} in {file}")
        (copy / file).write_text(text.replace(old, new))
    text = (module / "go.mod").read_text()
    (scratch / "go.mod").write_text(f"{text}\nreplace {part.module} => {copy}\n")
    shutil.copy(module / "go.sum", scratch)
    return [f"-modfile={scratch / 'go.mod'}"]


def _linker_flags(part: Part, version: str) -> str:
    major, minor = version.removeprefix("v").split(".")[:2]
    values = {"version": version, "major": major, "minor": minor}
    return " ".join(["-s -w", *(f"-X {stamp.format(**values)}" for stamp in part.stamps)])


def _run_build(title: str, command: list[str], folder: Path) -> None:
    # readonly: an incomplete go.sum fails the build instead of being completed
    settings = {"CGO_ENABLED": "0", "GOFLAGS": "-mod=readonly", "GOWORK": "off"}
    # A higher GOGC makes the compiler faster at the cost of memory.
    environment = {"GOGC": "400", **os.environ, **settings, "GOTOOLCHAIN": "local"}
    started = time.monotonic()
    with tempfile.TemporaryFile() as output:
        child = subprocess.Popen(
            command, cwd=folder, env=environment, stdout=output, stderr=subprocess.STDOUT
        )
        while True:
            _say(f"building {title} … {time.monotonic() - started:.0f} s")
            try:
                status = child.wait(_PROGRESS_INTERVAL_S)
                break
            except subprocess.TimeoutExpired:
                continue
        output.seek(0)
        if status != 0:
            text = output.read()[-8_000:].decode(errors="replace")
            raise BuildFailed(f"building {title} failed:\n{text}")
    _say(f"built {title} in {time.monotonic() - started:.0f} s")


def _say(text: str) -> None:
    print(f"parts: {text}", file=sys.stderr, flush=True)


def main() -> None:
    """Build the named parts, or all but the controllers, and print their paths."""
    for name in sys.argv[1:] or [name for name in PARTS if name not in CONTROLLERS]:
        if name not in PARTS:
            sys.exit(f"parts: unknown part {name!r}: choose from {', '.join(PARTS)}")
        if not is_built(name):
            _say(f"{name} is not in the cache yet")
        for program, path in locate(name).items():
            print(f"{program}\t{version_of(name)}\t{path}")


if __name__ == "__main__":
    main()
