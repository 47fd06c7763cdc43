"""Kubeconfig files with embedded certificates."""

import base64
import json
from pathlib import Path
from typing import Any

from tools.cluster.certificates import CertificateFiles


def write_kubeconfig(
    path: Path,
    *,
    url: str,
    authority: Path,
    client: CertificateFiles | None = None,
    token: str | None = None,
) -> Path:
    """Write a kubeconfig for a client certificate or a token, and return its path.

    The file is written as JSON, which is valid YAML.
    """
    user: dict[str, Any] = {}
    if client is not None:
        user["client-certificate-data"] = _read_base64(client.certificate)
        user["client-key-data"] = _read_base64(client.key)
    if token is not None:
        user["token"] = token
    content = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [
            {
                "name": "plane",
                "cluster": {"server": url, "certificate-authority-data": _read_base64(authority)},
            }
        ],
        "users": [{"name": "user", "user": user}],
        "contexts": [{"name": "plane", "context": {"cluster": "plane", "user": "user"}}],
        "current-context": "plane",
    }
    path.touch(mode=0o600)
    path.write_text(json.dumps(content, indent=1))
    return path


def _read_base64(path: Path) -> str:
    return base64.b64encode(path.read_bytes()).decode()
