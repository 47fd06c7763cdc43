"""Credentials for NATS of a federation under test, made as by `mcs nats init`.

Tests themselves connect as a user that may do everything, as none of a real federation may: they
observe each message, and send forged ones.
"""

import datetime as dt
import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from mcs.adapters.nats.credentials import Credentials
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.nats_accounts import LOG, Member, Role
from mcs.deployment.nats_server import CONFIGURATION, DEFAULT

_TESTS = Member(Role.ADMIN, "tests")


class Members:
    """The folder of `mcs nats init` for these clusters; `hosts`: more addresses of the server."""

    def __init__(self, folder: Path, clusters: Iterable[str], hosts: Sequence[str] = ()) -> None:
        self.folder = CredentialsFolder(folder)
        processes = [Member(role, DEFAULT) for role in Role if role is not Role.CLUSTER]
        agents = [Member(Role.CLUSTER, name) for name in clusters]
        self.folder.update(
            dt.datetime.now(dt.UTC), add=[_TESTS, *processes, *agents], server_hosts=hosts
        )

    @property
    def credentials(self) -> Credentials:
        """For a test."""
        return self.folder.login(_TESTS).credentials

    def configuration(self) -> dict[str, Any]:
        """For `NatsServer`, which stores its data elsewhere."""
        found = json.loads((self.folder.server / CONFIGURATION).read_text())
        files = {
            key: str(self.folder.server / value) if key.endswith("_file") else value
            for key, value in found["tls"].items()
        }
        for user in found["accounts"][LOG]["users"]:
            if f"{_TESTS.name}.{_TESTS.role}" in user["user"]:
                del user["permissions"]
        kept = ("accounts", "system_account", "max_payload")
        return {"tls": files, **{key: found[key] for key in kept}}
