"""Python programs that tests run beside mcs, each with packages of its own, installed on first use.

They are no requirements of the tests: most tests need none of them, and some want other versions of
the packages that mcs uses. `python("airflow")` returns the interpreter that has them.
"""

import hashlib
import subprocess
import sys
from pathlib import Path

from tools.installation.parts import cache_folder
from tools.process.locks import exclusively

_AS_OF = "2026-12-23"  # no package is newer: all installations are the same
_WHOLE = "installed"  # a file that exists once all packages do
PACKAGES = {
    "airflow": ("apache-airflow-providers-cncf-kubernetes==12.0.0", "apache-airflow-core==3.3.2"),
    "dask": ("dask-kubernetes==2026.3.0", "distributed==2026.11.0"),
    "jupyterhub": (
        *("jupyterhub-kubespawner==7.1.0", "jupyterhub==6.1.1"),
        "jupyter-server==2.21.3",
    ),
    "spark": ("pyspark==4.1.4",),
    "moto": ("moto[s3]==5.2.7", "flask==3.1.3", "flask-cors==6.0.5"),
    "ray": ("ray[default]==2.53.0",),
}


def python(tool: str) -> Path:
    """The interpreter with the packages of this tool."""
    wanted, folder = _wanted(tool), _folder(tool)
    program, whole = folder / "bin" / "python", folder / _WHOLE
    with exclusively(folder):
        if not is_installed(tool):
            module = [str(program), "-m"]
            for command in (
                [sys.executable, "-m", "venv", "--clear", str(folder)],
                [*module, "pip", "install", "--quiet", "uv"],  # in a tenth of pip's time
                [*module, "uv", "pip", "install", "--quiet", f"--python={program}", *wanted],
            ):
                subprocess.run(command, check=True)
            whole.touch()
    return program


def is_installed(tool: str) -> bool:
    """Return whether the cache has all packages of this tool."""
    return (_folder(tool) / _WHOLE).exists()


def _wanted(tool: str) -> list[str]:
    # Containers cannot write here, so each would compile again what it imports.
    return ["--compile-bytecode", f"--exclude-newer={_AS_OF}", *PACKAGES[tool]]


def _folder(tool: str) -> Path:
    digest = hashlib.sha256(repr((sys.version_info[:2], _wanted(tool))).encode()).hexdigest()[:12]
    return cache_folder() / f"{tool}-{digest}"


if __name__ == "__main__":
    for name in sys.argv[1:]:
        print(python(name))
