"""Installation of Debian's PostgreSQL, which tests run as the database of a source cluster."""

from pathlib import Path

from tools.installation import debian_packages

_VERSIONS = Path("/usr/lib/postgresql")
SHARED_FOLDERS = ("/usr/share/postgresql", "/usr/share/zoneinfo")
"""The folders outside `/usr/lib` that the server reads."""
START_SCRIPT = (
    "initdb -D /tmp/data -U app -A trust --no-sync >/dev/null"
    " && echo 'host all all all trust' >>/tmp/data/pg_hba.conf"
    " && exec postgres -D /tmp/data -h '*' -k /tmp -c fsync=off -c cluster_name=source"
)
"""A shell script that runs a new database with the user `app`, and needs no password."""


def locate() -> Path:
    """Install PostgreSQL unless it is installed, and return the folder that contains its `bin`."""
    if not any(_VERSIONS.glob("*/bin/initdb")):
        # Debian does not put the server's programs on PATH, so this always runs apt-get.
        debian_packages.install({str(_VERSIONS / "initdb"): "postgresql"})
    return max(_VERSIONS.glob("*/bin/initdb")).parents[1]
