"""NATS credentials for a test federation, created in the same way as by `mcs nats init`.

Tests connect as an additional user with unrestricted permissions, which a real federation does not
have. They need it to observe all messages and to send forged ones.
"""

import datetime as dt
import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from mcs.adapters.nats.credentials import NatsCredentials
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.nats_accounts import LOG_ACCOUNT, NatsMember, NatsRole
from mcs.deployment.nats_server import CONFIGURATION_FILE, DEFAULT_MEMBER_NAME

_TEST_USER = NatsMember(NatsRole.ADMIN, "tests")


class FederationCredentials:
    """A credentials folder with a NATS user for each process of a test federation."""

    def __init__(self, folder: Path, clusters: Iterable[str], hosts: Sequence[str] = ()) -> None:
        """Create the credentials.

        Args:
            folder: The folder to write them to.
            clusters: The clusters whose agents need credentials.
            hosts: Additional addresses for the certificate of the NATS server.
        """
        self.folder = CredentialsFolder(folder)
        processes = [
            NatsMember(role, DEFAULT_MEMBER_NAME)
            for role in NatsRole
            if role is not NatsRole.CLUSTER
        ]
        agents = [NatsMember(NatsRole.CLUSTER, name) for name in clusters]
        self.folder.update(
            dt.datetime.now(dt.UTC), add=[_TEST_USER, *processes, *agents], server_hosts=hosts
        )

    @property
    def credentials(self) -> NatsCredentials:
        """The credentials of the unrestricted test user."""
        return self.folder.get_login(_TEST_USER).credentials

    def configuration(self) -> dict[str, Any]:
        """Return the TLS and account configuration for `NatsServer`, without storage settings."""
        generated = json.loads((self.folder.server / CONFIGURATION_FILE).read_text())
        files = {
            key: str(self.folder.server / value) if key.endswith("_file") else value
            for key, value in generated["tls"].items()
        }
        for user in generated["accounts"][LOG_ACCOUNT]["users"]:
            if f"{_TEST_USER.name}.{_TEST_USER.role}" in user["user"]:
                del user["permissions"]
        kept_keys = ("accounts", "system_account", "max_payload")
        return {"tls": files, **{key: generated[key] for key in kept_keys}}
