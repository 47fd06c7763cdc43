"""Installation of the tools that tests need beyond Python packages.

A test declares a tool with `@pytest.mark.needs("helm")`, and `tests/tiers.py` installs it before
the first test starts. `python -m tools.installation.requirements` installs the tools of the
end-to-end tests, and `python -m tools.installation.requirements kueue spark` installs the named
tools.
"""

import sys
from collections.abc import Callable
from functools import partial

from tools.cluster import kubelet
from tools.installation import browser, debian_packages, parts, postgresql, python_tools
from tools.servers import docker_engine, prometheus

# This maps each program to the Debian package that provides it.
_DEBIAN_PACKAGES = {
    "busybox": "busybox-static",
    "cc": "build-essential",
    "curl": "curl",
    "dig": "bind9-dnsutils",
    "fish": "fish",
    "git": "git",
    "java": "default-jre-headless",
    "jq": "jq",
    "mount": "mount",
    "nginx": "nginx-light",
    "redis-server": "redis-server",
    "rsync": "rsync",
    "tinyproxy": "tinyproxy-bin",
    "zsh": "zsh",
}

_INSTALLERS: dict[str, Callable[[], object]] = {
    **{name: partial(parts.locate, name) for name in parts.PARTS},
    **{name: partial(python_tools.locate_python, name) for name in python_tools.PACKAGES},
    **{
        program: partial(debian_packages.install, {program: package})
        for program, package in _DEBIAN_PACKAGES.items()
    },
    "chromium": browser.locate_chromium,
    "containerd": kubelet.install,
    "docker": docker_engine.ensure_running,
    "postgresql": postgresql.locate,
    "prometheus": partial(prometheus.locate, "prometheus"),
}

END_TO_END = (
    *("etcd", "kwok", "kubernetes", "coredns", "local-path-provisioner", "helm", "actionlint"),
    *("containerd", "chromium", "docker", "postgresql", "prometheus"),
    *("busybox", "cc", "curl", "fish", "git", "jq", "mount", "zsh"),
)
"""The tools that install quickly enough for CI. A test that needs another tool is a soak test."""


class MissingTool(RuntimeError):
    """A tool is not installed, and its installation failed."""


def install(name: str) -> None:
    """Install a tool unless it is already installed.

    Raises:
        MissingTool: The name is unknown, or the installation failed.
    """
    if name not in _INSTALLERS:
        raise MissingTool(f"unknown tool {name!r}: choose from {', '.join(sorted(_INSTALLERS))}")
    try:
        _INSTALLERS[name]()
    except Exception as error:
        raise MissingTool(
            f"cannot install {name}: {error}\n"
            f"Fix the cause, then run `.venv/bin/python -m tools.installation.requirements {name}`."
        ) from error


def main() -> None:
    """Install the tools named on the command line, or those of the end-to-end tests."""
    try:
        for name in sys.argv[1:] or END_TO_END:
            install(name)
            print(f"{name} is installed", flush=True)
    except MissingTool as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
