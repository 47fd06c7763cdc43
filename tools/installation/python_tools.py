"""Third-party Python programs for tests, each installed in its own virtualenv on first use.

They are not among the test dependencies, because most tests do not need them, and some require
other versions of packages that mcs uses. `locate_python("airflow")` returns the interpreter of the
virtualenv with Airflow.
"""

import hashlib
import subprocess
import sys
from pathlib import Path

from tools.installation.parts import get_cache_folder
from tools.process.locks import lock_exclusively

# Releases after this date are ignored, so that every installation gets the same versions.
_CUTOFF_DATE = "2026-12-23"
# This file is created last, so an interrupted installation is not mistaken for a complete one.
_MARKER_FILE = "installed"
PACKAGES = {
    "airflow": ("apache-airflow-providers-cncf-kubernetes==12.0.0", "apache-airflow-core==3.3.2"),
    "clients": ("grpcio==1.76.0", "pymongo==4.15.3"),
    "dagster": ("dagster==1.13.27", "dagster-k8s==0.29.27", "dagster-postgres==0.29.27"),
    "dask": ("dask-kubernetes==2026.3.0", "distributed==2026.11.0"),
    "jupyterhub": (
        *("jupyterhub-kubespawner==7.1.0", "jupyterhub==6.1.1"),
        "jupyter-server==2.21.3",
    ),
    "prefect": ("prefect==3.9.4", "prefect-kubernetes==0.8.0"),
    "snakemake": (
        *("snakemake==9.27.2", "snakemake-executor-plugin-kubernetes==0.5.1"),
        "snakemake-storage-plugin-s3==0.3.6",
    ),
    "spark": ("pyspark==4.1.4",),
    "moto": ("moto[s3]==5.2.7", "flask==3.1.3", "flask-cors==6.0.5"),
    "ray": ("ray[default]==2.53.0",),
}


def locate_python(tool: str) -> Path:
    """Return the interpreter of a tool's virtualenv, and install the tool first if necessary."""
    arguments, folder = _get_install_arguments(tool), _get_venv_folder(tool)
    program, marker = folder / "bin" / "python", folder / _MARKER_FILE
    with lock_exclusively(folder):
        if not is_installed(tool):
            module = [str(program), "-m"]
            for command in (
                [sys.executable, "-m", "venv", "--clear", str(folder)],
                # uv installs the packages about ten times as fast as pip.
                [*module, "pip", "install", "--quiet", "uv"],
                [*module, "uv", "pip", "install", "--quiet", f"--python={program}", *arguments],
            ):
                subprocess.run(command, check=True)
            marker.touch()
    return program


def is_installed(tool: str) -> bool:
    """Return whether the cache has all packages of this tool."""
    return (_get_venv_folder(tool) / _MARKER_FILE).exists()


def _get_install_arguments(tool: str) -> list[str]:
    # Containers cannot write to the virtualenv. Without precompiled bytecode, each container would
    # recompile every module that it imports.
    return ["--compile-bytecode", f"--exclude-newer={_CUTOFF_DATE}", *PACKAGES[tool]]


def _get_venv_folder(tool: str) -> Path:
    digest = hashlib.sha256(
        repr((sys.version_info[:2], _get_install_arguments(tool))).encode()
    ).hexdigest()[:12]
    return get_cache_folder() / f"{tool}-{digest}"


if __name__ == "__main__":
    for name in sys.argv[1:]:
        print(locate_python(name))
