"""The nats-server configuration file, Helm values and credential Secrets of a federation.

The Helm values are for the official NATS chart. Servers, agents, schedulers and the web UI mount
the Secrets. All output is JSON, which nats-server, Helm and kubectl accept in addition to their own
formats.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable, Mapping
from typing import Final

from mcs.deployment.nats_accounts import NatsMember, NatsRole, build_nats_server_settings
from mcs.kubernetes.json_data import Json

PORT: Final = 4222
CONFIGURATION_FILE: Final = "nats.conf"
SERVER_SECRET: Final = "nats-server"  # noqa: S105 (a Secret's name)
MAX_SECRET_BYTES: Final = 2**20
"""The limit that Kubernetes sets for the total size of the files in a Secret."""
SERVER_NAMESPACE: Final = "mcs-nats"
MEMBER_NAMESPACE: Final = "mcs-system"
DEFAULT_MEMBER_NAME: Final = "default"
"""The name of the first scheduler, operator, auditor and administrator of a federation."""
PROCESS_BY_ROLE: Final = {
    NatsRole.CLUSTER: "agent",
    NatsRole.SCHEDULER: "scheduler",
    NatsRole.AUDITOR: "ui",
}
"""The mcs process that mounts the credentials of a member, by the member's role."""
SERVER_HOSTS: Final = (
    # Clients that connect through `kubectl port-forward` reach nats-server at a loopback address.
    *("localhost", "127.0.0.1", "::1"),
    *("nats.mcs-nats", "nats.mcs-nats.svc", "nats.mcs-nats.svc.cluster.local"),
    # The servers of the Helm chart connect to each other under these names.
    "*.nats-headless",
)
"""The host names in the server certificate, which cover the setups in `deploy/nats`."""


def list_initial_members(clusters: Iterable[str]) -> list[NatsMember]:
    """Return the NATS users of a new federation: one for each cluster and each other `NatsRole`."""
    others = [
        NatsMember(role, DEFAULT_MEMBER_NAME) for role in NatsRole if role is not NatsRole.CLUSTER
    ]
    return [*others, *(NatsMember(NatsRole.CLUSTER, name) for name in clusters)]


def render_server_configuration(members: Iterable[NatsMember]) -> str:
    """Return the content of `nats.conf`.

    The server must run in the directory that contains this file and the server certificate. It
    stores its data in the sibling directory `data`.
    """
    return _render_json(
        {
            "port": PORT,
            "jetstream": {"store_dir": "../data", "sync_interval": "always"},
            **build_nats_server_settings(members, "."),
        }
    )


def render_nats_chart_values(members: Iterable[NatsMember]) -> str:
    """Return values for the official NATS Helm chart that configure TLS and the accounts."""
    settings = build_nats_server_settings(members, "")
    del settings["tls"]
    # A route is a connection between two NATS servers. The same CA signs the certificates of
    # servers and of clients, so a valid certificate does not prove that the peer is a server.
    # Accept a route only if the peer's certificate contains the name of a known server.
    routes: Json = {"verify_cert_and_check_known_urls": True}
    return _render_json(
        {
            "tlsCA": {"enabled": True, "secretName": SERVER_SECRET},
            "config": {
                "nats": {"tls": _build_chart_tls({"verify_and_map": True})},
                "cluster": {"tls": _build_chart_tls(routes)},
                "merge": settings,
            },
        }
    )


def render_nats_server_secret(files: Mapping[str, bytes]) -> str:
    """Return the manifest of the Secret with the certificate and configuration of nats-server."""
    return _render_secret(SERVER_SECRET, SERVER_NAMESPACE, files)


def render_member_secret(member: NatsMember, files: Mapping[str, bytes]) -> str:
    """Return the manifest of the Secret with the NATS credentials of an mcs process."""
    return _render_secret(
        get_default_secret_name(PROCESS_BY_ROLE[member.role]), MEMBER_NAMESPACE, files
    )


def get_default_secret_name(process: str) -> str:
    """Return the name of the Secret from which a process reads NATS credentials by default."""
    return f"mcs-{process}-nats"


def _build_chart_tls(options: Json) -> Json:
    return {"enabled": True, "secretName": SERVER_SECRET, "merge": options}


def _render_secret(name: str, namespace: str, files: Mapping[str, bytes]) -> str:
    return _render_json(
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "namespace": namespace},
            "data": {key: base64.b64encode(value).decode() for key, value in files.items()},
        }
    )


def _render_json(value: Json) -> str:
    return _format_compact_json(value, 4) + "\n"


def _format_compact_json(value: object, depth: int) -> str:
    """Format JSON with line breaks in the outer `depth` levels, and no whitespace in inner levels.

    Each account gets its own lines. Full indentation would make the Secret of a large federation
    exceed the size limit of Kubernetes.
    """
    if depth == 0 or not isinstance(value, dict) or not value:
        return json.dumps(value, separators=(",", ":"))
    entries = (
        f"{json.dumps(key)}: {_format_compact_json(item, depth - 1)}" for key, item in value.items()
    )
    return "{\n" + ",\n".join(entries) + "\n}"
