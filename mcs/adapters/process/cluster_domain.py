"""Detection of the cluster's DNS settings from the resolver configuration of a pod."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from mcs.settings import DEFAULT_CLUSTER_DOMAIN

_RESOLV_CONF: Final = Path("/etc/resolv.conf")
# A kubelet writes `search <namespace>.svc.<domain> svc.<domain> <domain>`, and then the search
# domains of the node.
_SEARCH_LINE: Final = re.compile(r"^search\s+[^\s.]+\.svc\.(\S+)\s+svc\.\1\s(.*)", re.MULTILINE)
_NAME_SERVER_LINE: Final = re.compile(r"^nameserver\s+(\S+)", re.MULTILINE)


def detect_cluster_domain(path: Path = _RESOLV_CONF) -> str:
    """Return the domain of the cluster in which this process runs, or else the usual domain."""
    match = _SEARCH_LINE.search(_read(path))
    return match[1].rstrip(".") if match else DEFAULT_CLUSTER_DOMAIN


def detect_search_domains(path: Path = _RESOLV_CONF) -> tuple[str, ...]:
    """Return the search domains that the pod of this process has inherited from its node."""
    match = _SEARCH_LINE.search(_read(path))
    domains = (each.rstrip(".").lower() for each in (match[2].split()[1:] if match else ()))
    return tuple(filter(None, domains))


def detect_name_servers(path: Path = _RESOLV_CONF) -> tuple[str, ...]:
    """Return the addresses of the DNS servers that this process uses."""
    return tuple(_NAME_SERVER_LINE.findall(_read(path)))


def _read(path: Path) -> str:
    try:
        return path.read_text(errors="replace")
    except OSError:
        return ""
