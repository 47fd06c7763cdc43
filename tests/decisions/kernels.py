"""Lets tests run with both the C kernel and the numpy kernel."""

import os
import shlex
import subprocess
import tempfile
from functools import cache
from pathlib import Path

import pytest

from mcs.decisions.capacity import kernel

NEEDS_COMPILER = pytest.mark.needs("cc")
KERNELS = (pytest.param("c", marks=NEEDS_COMPILER), "python")


def seeds_with_kernels(seeds):
    """Return the parameters `seed` and `kernel`, alternating between the two kernels."""
    return [
        pytest.param(seed, "python") if seed % 2 else pytest.param(seed, "c", marks=NEEDS_COMPILER)
        for seed in seeds
    ]


def use(monkeypatch, name):
    """Select the kernel implementation for the current test."""
    monkeypatch.setattr(kernel, "library", compiled() if name == "c" else None)


@cache
def compiled():
    source = Path(kernel.__file__).with_name("kernel.c")
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "kernel.so"
        compiler = shlex.split(os.environ.get("CC", "cc"))
        command = [*compiler, "-Wall", "-Werror", "-O1", "-shared", "-fPIC", source, "-o", path]
        subprocess.run(command, check=True)
        return kernel.load_c_library(str(path))
