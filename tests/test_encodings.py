"""Output is readable in terminals whose encoding lacks some characters."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

LOG = Path(__file__).parent / "histories/exports/5ecdc32/trimmed"


@pytest.mark.parametrize("encoding", ["ascii", "cp1252"])
@pytest.mark.parametrize("command", ["status", "log --pod default/ü"])
def test_output_works_in_any_terminal_encoding(encoding, command):
    done = subprocess.run(
        [sys.executable, "-m", "mcs", *command.split(), "--log", LOG],
        env={**os.environ, "PYTHONIOENCODING": encoding},
        capture_output=True,
        check=False,
    )

    assert done.returncode == 0, done.stderr
    assert b"Traceback" not in done.stderr
