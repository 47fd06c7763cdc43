"""Detection of the cluster's DNS domain from the resolver configuration that a kubelet writes."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from mcs.settings import DEFAULT_CLUSTER_DOMAIN

# A kubelet writes `search <namespace>.svc.<domain> svc.<domain> <domain>`.
_SEARCH_LINE: Final = re.compile(r"^search\s+[^\s.]+\.svc\.(\S+)\s+svc\.\1\s", re.MULTILINE)


def detect_cluster_domain(path: Path = Path("/etc/resolv.conf")) -> str:
    """Return the domain of the cluster in which this process runs, or else the usual domain."""
    try:
        match = _SEARCH_LINE.search(path.read_text(errors="replace"))
    except OSError:
        match = None
    return match[1].rstrip(".") if match else DEFAULT_CLUSTER_DOMAIN
