"""Download, compilation and caching of the Go programs that tests need.

A part is a Go module under `tools/go/`. Its `tool` lines list the programs, and its go.mod pins
their version. `locate("kubernetes")` returns the paths of the programs. It takes each program from
the first of these sources that has it:

1. `KUBEBUILDER_ASSETS` or PATH, if the minor version matches.
2. The cache: `MCS_CACHE`, else `XDG_CACHE_HOME/mcs`, else `~/.cache/mcs`.
3. conda-forge, if the part names packages and micromamba is installed.
4. The Go compiler. On two cores, Kubernetes takes about fifteen minutes and Kueue about ten.

The cache has a folder for each part, version and content of its module, so it is never stale. A
file lock keeps parallel runs from building the same part twice. `MCS_KUBERNETES=1.37` selects
another minor version of Kubernetes, and `MCS_KUBERNETES=1.36.3` selects an exact version.
`python -m tools.installation.parts kueue` prints a part's paths.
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
from tools.installation.go_toolchain import locate_go
from tools.process.locks import lock_exclusively

MODULES = Path(__file__).parents[1] / "go"
_PROGRESS_INTERVAL_S = 15.0
# The linker strips debug information, so the compiler need not spend time on it.
_NO_DEBUG_INFO = "-gcflags=all=-dwarf=false"
_KUBERNETES_STAMPS = tuple(
    f"{package}.{variable}"
    for package in ("k8s.io/component-base/version", "k8s.io/client-go/pkg/version")
    for variable in (
        "gitVersion={version}",
        "gitMajor={major}",
        "gitMinor={minor}",
        "gitTreeState=clean",
    )
)


@dataclass(frozen=True, kw_only=True)
class Part:
    """A Go module and the programs to build from it.

    The `repr` of a part enters its cache key. Renaming this class or one of its fields therefore
    invalidates every cached build.

    Attributes:
        module: The path of the Go module.
        packages: The Go package of each program, by program name.
        stamps: The linker's `-X` values that embed the version. They may contain `{version}`,
            `{major}` and `{minor}`.
        version_arguments: The arguments that make each program print its version. Only the programs
            listed here can be taken from PATH.
        links: The target of each symbolic link to restore, because Go module archives omit links.
        edits: The old and the new text for each source file to patch before the build.
        conda_packages: The conda-forge packages that contain the same programs.
        tags: The Go build tags.
    """

    module: str
    packages: dict[str, str]
    stamps: tuple[str, ...] = ()
    version_arguments: dict[str, tuple[str, ...]] = field(default_factory=dict)
    links: dict[str, str] = field(default_factory=dict, repr=False)
    edits: dict[str, tuple[str, str]] = field(default_factory=dict, repr=False)
    conda_packages: tuple[str, ...] = field(default=(), repr=False)
    tags: tuple[str, ...] = field(default=(), repr=False)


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
        # KWOK sets up its controllers by iterating over a Go map, so their order is random. If the
        # pod controller comes first, which happens in half of all starts, KWOK terminates pods
        # even on nodes whose Lease has another holder. This patch puts the nodes first.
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
        stamps=_KUBERNETES_STAMPS,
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
    "conformance": Part(
        module="k8s.io/kubernetes",
        packages={
            "conformance": "mcs.local/tools/conformance",
            "agnhost": "k8s.io/kubernetes/test/images/agnhost",
            "nonewprivs": "k8s.io/kubernetes/test/images/nonewprivs",
        },
        stamps=_KUBERNETES_STAMPS,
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
    "local-path-provisioner": Part(
        module="github.com/rancher/local-path-provisioner",
        packages={"local-path-provisioner": "github.com/rancher/local-path-provisioner"},
    ),
    "metrics-server": Part(
        module="sigs.k8s.io/metrics-server",
        packages={"metrics-server": "sigs.k8s.io/metrics-server/cmd/metrics-server"},
        stamps=("k8s.io/client-go/pkg/version.gitVersion={version}",),
    ),
    "kube-router": Part(
        module="github.com/cloudnativelabs/kube-router/v2",
        packages={"kube-router": "github.com/cloudnativelabs/kube-router/v2/cmd/kube-router"},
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
    # Tests use only the Helm chart of this module, because its controller needs access to GitHub.
    "github-runners": Part(module="github.com/actions/actions-runner-controller", packages={}),
    "jobset": Part(module="sigs.k8s.io/jobset", packages={"jobset": "sigs.k8s.io/jobset"}),
    "lws": Part(module="sigs.k8s.io/lws", packages={"lws": "sigs.k8s.io/lws/cmd"}),
    "kuberay": Part(
        module="github.com/ray-project/kuberay/ray-operator",
        packages={"kuberay": "github.com/ray-project/kuberay/ray-operator"},
    ),
    "trainer": Part(
        module="github.com/kubeflow/trainer/v2",
        packages={"trainer": "github.com/kubeflow/trainer/v2/cmd/trainer-controller-manager"},
    ),
    # Debian's Prometheus cannot discover the pods of a Kubernetes cluster.
    "prometheus-kubernetes": Part(
        module="github.com/prometheus/prometheus",
        packages={"prometheus": "github.com/prometheus/prometheus/cmd/prometheus"},
        tags=("remove_all_sd", "enable_kubernetes_sd"),
    ),
    "telegraf": Part(
        module="github.com/influxdata/telegraf",
        packages={"telegraf": "github.com/influxdata/telegraf/cmd/telegraf"},
        tags=(
            *("custom", "inputs.nats_consumer", "outputs.file"),
            *("parsers.value", "serializers.template"),
        ),
    ),
    "keda": Part(
        module="github.com/kedacore/keda/v2",
        packages={
            "keda": "github.com/kedacore/keda/v2/cmd/operator",
            "keda-metrics-apiserver": "github.com/kedacore/keda/v2/cmd/adapter",
        },
    ),
    "knative": Part(
        module="knative.dev/serving",
        packages={
            name: f"knative.dev/serving/cmd/{name}"
            for name in ("activator", "autoscaler", "controller", "queue", "webhook")
        },
    ),
}

# These third-party controllers are slow to compile, so `main` builds them only if they are named.
CONTROLLERS = ("kueue", "karpenter", "tekton", "jobset", "lws", "kuberay", "trainer")
_ONLY_IF_NAMED = (
    *CONTROLLERS,
    *("conformance", "metrics-server", "kube-router", "keda", "knative", "prometheus-kubernetes"),
    "telegraf",
)
# Optimizing these programs would take longer than they compute in all tests together. Only their
# standard library is optimized, which they share with the other parts.
_MOSTLY_IDLE = (*_ONLY_IF_NAMED, "argo", "krew", "natscli")


class BuildFailed(RuntimeError):
    """Downloading or compiling a Go module failed. The message includes the output."""


def locate(name: str) -> dict[str, Path]:
    """Return the path of each program of a part, and install missing programs first."""
    part, minor = PARTS[name], _get_requested_version(name)
    preinstalled = {program: _find_preinstalled(program, part, minor) for program in part.packages}
    paths = {program: path for program, path in preinstalled.items() if path is not None}
    if len(paths) < len(part.packages):
        folder = _get_build_folder(name)
        paths = {program: paths.get(program, folder / program) for program in part.packages}
        if not all(path.exists() for path in paths.values()):
            with lock_exclusively(folder):
                # Check again, because another process may have installed the programs while this
                # process waited for the lock.
                missing = [program for program, path in paths.items() if not path.exists()]
                if missing and not _download(name, missing, folder):
                    _build(name, missing, folder)
    return paths


def is_built(name: str) -> bool:
    """Return whether the cache has all programs of a part."""
    return all((_get_build_folder(name) / program).exists() for program in PARTS[name].packages)


def download_source(name: str, dependency: str = "") -> Path:
    """Download the Go module of a part, or one of its dependencies, and return its folder."""
    module = dependency or PARTS[name].module
    command = [str(locate_go(get_cache_folder())), "mod", "download", "-json", module]
    result = subprocess.run(
        command, cwd=_get_module_folder(name), capture_output=True, text=True, check=False
    )
    if result.returncode != 0:
        raise BuildFailed(f"downloading {module} failed:\n{result.stderr}{result.stdout}")
    return Path(json.loads(result.stdout)["Dir"])


def get_version(name: str) -> str:
    """Return the version of a part that its go.mod pins."""
    return _read_pinned_version(_get_module_folder(name), name)


def _read_pinned_version(module: Path, name: str) -> str:
    text = (module / "go.mod").read_text()
    match = re.search(
        rf"^(?:require)?\s*{re.escape(PARTS[name].module)} (v\S+)", text, re.MULTILINE
    )
    if match is None:
        raise BuildFailed(f"tools/go/{name}/go.mod does not require {PARTS[name].module}")
    return match.group(1)


def get_kubernetes_minor() -> tuple[int, int]:
    """Return the major and minor version of Kubernetes that tests use, such as `(1, 36)`."""
    version = _get_kubernetes_override("kubernetes") or get_version("kubernetes")
    major, minor = version.removeprefix("v").split(".")[:2]
    return int(major), int(minor)


def _get_kubernetes_override(name: str) -> str:
    """Return the version that `MCS_KUBERNETES` selects, such as `v1.33` or `v1.33.4`.

    The result is empty for other parts, and if the variable is unset or names the pinned version.
    """
    selected = os.environ.get("MCS_KUBERNETES", "")
    if not selected or name != "kubernetes":
        return ""
    version, pinned = f"v{selected.removeprefix('v')}", _read_pinned_version(MODULES / name, name)
    return "" if f"{pinned}.".startswith(f"{version}.") else version


def _get_requested_version(name: str) -> str:
    """Return the version that `MCS_KUBERNETES` selects, or else the pinned version."""
    return _get_kubernetes_override(name) or get_version(name)


def _get_module_folder(name: str) -> Path:
    """Return the folder with the go.mod and go.sum of a part.

    If `MCS_KUBERNETES` selects another version, these files are first generated in the cache.
    """
    version = _get_kubernetes_override(name)
    if not version:
        return MODULES / name
    from tools.installation.kubernetes_module import find_newest_patch, write_module

    folder = get_cache_folder() / "modules" / f"kubernetes-{version}"
    with lock_exclusively(folder):
        if not (folder / "go.sum").exists():
            write_module(version if version.count(".") == 2 else find_newest_patch(version), folder)
    return folder


def get_cache_folder() -> Path:
    """Return the folder in which installed programs are cached."""
    if explicit := os.environ.get("MCS_CACHE"):
        return Path(explicit)
    if general := os.environ.get("XDG_CACHE_HOME"):
        return Path(general) / "mcs"
    return Path.home() / ".cache" / "mcs"


def _get_build_folder(name: str) -> Path:
    """Return the cache folder for the programs of a part."""
    version = _get_requested_version(name)
    return get_cache_folder() / f"{name}-{version}-{_compute_fingerprint(name)}"


def _compute_fingerprint(name: str) -> str:
    digest = hashlib.sha256()
    # Hash the committed go.mod even if `MCS_KUBERNETES` selects another version. Generating the
    # go.mod of that version would need Go, which a download does not need.
    for file in sorted((MODULES / name).iterdir()):
        digest.update(file.read_bytes())
    digest.update(repr(PARTS[name]).encode())
    for setting in (*PARTS[name].edits.items(), *PARTS[name].tags):
        digest.update(repr(setting).encode())
    return digest.hexdigest()[:12]


def _find_preinstalled(program: str, part: Part, version: str) -> Path | None:
    """Return the path of a preinstalled program with the same minor version, or None."""
    if program not in part.version_arguments:
        return None
    folders = [os.environ.get("KUBEBUILDER_ASSETS", ""), os.environ.get("PATH", "")]
    path = shutil.which(program, path=os.pathsep.join(filter(None, folders)))
    if path is None:
        return None
    command = [path, *part.version_arguments[program]]
    output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    match = re.search(r"\bv?(\d+\.\d+)\.\d+", output)
    return Path(path) if match and f"{version}.".startswith(f"v{match.group(1)}.") else None


def _download(name: str, programs: list[str], folder: Path) -> bool:
    """Download the programs from conda-forge, and return whether that succeeded."""
    packages, version = PARTS[name].conda_packages, _get_requested_version(name)
    if not packages:
        return False
    if version.count(".") == 1:
        # conda-forge often lacks the newest patch release of a minor version.
        version += ".*"
    _print_progress(f"downloading {name} {version} from conda-forge")
    folder.mkdir(parents=True, exist_ok=True)
    try:
        conda_forge.download(packages, version.removeprefix("v"), programs, folder)
    except conda_forge.DownloadFailed as error:
        _print_progress(f"compiling {name} from source instead, because {error}")
        return False
    return True


def _build(name: str, programs: list[str], folder: Path) -> None:
    part, version = PARTS[name], get_version(name)
    folder.mkdir(parents=True, exist_ok=True)
    go = str(locate_go(get_cache_folder()))
    with tempfile.TemporaryDirectory(dir=folder.parent, prefix=f".{name}-") as scratch:
        module = _get_module_folder(name)
        source_flags = _patch_source(name, module, Path(scratch))
        if name in _MOSTLY_IDLE:
            source_flags += ["-gcflags=all=-N -l -dwarf=false", "-gcflags=std=-dwarf=false"]
        for program in programs:
            target = Path(scratch) / program
            command = [
                *(go, "build", "-trimpath", _NO_DEBUG_INFO, *source_flags),
                *("-ldflags", _format_linker_flags(part, version), "-o", str(target)),
                f"-tags={','.join(part.tags)}",
                part.packages[program],
            ]
            _run_build(f"{program} {version}", command, module)
            # The rename is atomic, so other processes never see a partly written program.
            target.rename(folder / program)


def _patch_source(name: str, module: Path, scratch: Path) -> list[str]:
    """Copy the source of a part, apply its links and edits, and return the flags to build it."""
    part = PARTS[name]
    if not part.links and not part.edits:
        return []
    copy = scratch / "source"
    shutil.copytree(download_source(name), copy, copy_function=shutil.copyfile)
    for link, target in part.links.items():
        (copy / link).parent.chmod(0o755)
        (copy / link).symlink_to(target)
    for file, (old, new) in part.edits.items():
        text = (copy / file).read_text()
        if old not in text:
            raise BuildFailed(
                f"cannot patch {part.module} {get_version(module.name)}: {file} lacks {old!r}"
            )
        (copy / file).write_text(text.replace(old, new))
    text = (module / "go.mod").read_text()
    (scratch / "go.mod").write_text(f"{text}\nreplace {part.module} => {copy}\n")
    shutil.copy(module / "go.sum", scratch)
    return [f"-modfile={scratch / 'go.mod'}"]


def _format_linker_flags(part: Part, version: str) -> str:
    major, minor = version.removeprefix("v").split(".")[:2]
    values = {"version": version, "major": major, "minor": minor}
    return " ".join(["-s -w", *(f"-X {stamp.format(**values)}" for stamp in part.stamps)])


def _run_build(title: str, command: list[str], folder: Path) -> None:
    # With `-mod=readonly`, an incomplete go.sum fails the build and is not silently updated.
    settings = {"CGO_ENABLED": "0", "GOFLAGS": "-mod=readonly", "GOWORK": "off"}
    # A higher GOGC makes the compiler faster at the cost of memory.
    environment = {"GOGC": "400", **os.environ, **settings, "GOTOOLCHAIN": "local"}
    started = time.monotonic()
    with tempfile.TemporaryFile() as output:
        child = subprocess.Popen(
            command, cwd=folder, env=environment, stdout=output, stderr=subprocess.STDOUT
        )
        while True:
            _print_progress(f"building {title} … {time.monotonic() - started:.0f} s")
            try:
                status = child.wait(_PROGRESS_INTERVAL_S)
                break
            except subprocess.TimeoutExpired:
                continue
        output.seek(0)
        if status != 0:
            text = output.read()[-8_000:].decode(errors="replace")
            raise BuildFailed(f"building {title} failed:\n{text}")
    _print_progress(f"built {title} in {time.monotonic() - started:.0f} s")


def _print_progress(text: str) -> None:
    print(f"parts: {text}", file=sys.stderr, flush=True)


def main() -> None:
    """Install the named parts and print their paths. The default omits the slowest parts."""
    for name in sys.argv[1:] or [name for name in PARTS if name not in _ONLY_IF_NAMED]:
        if name not in PARTS:
            sys.exit(f"parts: unknown part {name!r}: choose from {', '.join(PARTS)}")
        if not is_built(name):
            _print_progress(f"{name} is not in the cache yet")
        for program, path in locate(name).items():
            print(f"{program}\t{get_version(name)}\t{path}")


if __name__ == "__main__":
    main()
