"""Installation of Debian's PostgreSQL, which tests run as the database of a source cluster."""

from pathlib import Path

from tools.installation import debian_packages

_VERSIONS = Path("/usr/lib/postgresql")
SHARED_FOLDERS = ("/usr/share/postgresql", "/usr/share/zoneinfo")
"""The folders outside `/usr/lib` that the server reads."""


def locate() -> Path:
    """Install PostgreSQL unless it is installed, and return the folder that contains its `bin`."""
    if not any(_VERSIONS.glob("*/bin/initdb")):
        # Debian does not put the server's programs on PATH, so this always runs apt-get.
        debian_packages.install({str(_VERSIONS / "initdb"): "postgresql"})
    return max(_VERSIONS.glob("*/bin/initdb")).parents[1]
