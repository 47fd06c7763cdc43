"""Checks of the subjects that processes access, and of leaked secrets.

- I9: Each process reads and writes only the subjects that its role allows.
- I10: The content of a Secret or a pod never appears in the event log, in a log record, in another
  kind of object, or in an error message.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import ClusterJoined
from mcs.ports import StoredMessage
from mcs.testing.api_server import Json
from simulator.checkers.violations import Violations

READABLE_SUBJECTS: Final[Mapping[str, Sequence[str]]] = {
    "source": (
        *("mcs.obs.*.cluster", "mcs.obs.*.delegate.{name}", "mcs.dec.*.{name}", "mcs.dec._._"),
        "mcs.obs.{name}.*",
        *("mcs.ctl.*.{name}.resync", "mcs.ctl.*.{name}.results", "mcs.ctl.*.{name}.guests"),
    ),
    "target": (
        *("mcs.dec.{name}.*", "mcs.dec._._", "mcs.obs.{name}.>", "mcs.obs.*.cluster"),
        *("mcs.ctl.*.{name}.dependency", "mcs.ctl.*.{name}.evict", "mcs.ctl.*.{name}.manifests"),
        *("mcs.ctl.*.{name}.services", "mcs.ctl.*.{name}.claims"),
    ),
    "scheduler": ("mcs.obs.>", "mcs.dec.>", "mcs.ctl.*._scheduler.resync"),
}
"""The subjects that each role may read or send requests on. `{name}` is the agent's cluster."""
WRITABLE_SUBJECTS: Final[Mapping[str, Sequence[str]]] = {
    "source": ("mcs.obs.{name}.cluster", "mcs.obs.{name}.capacity", "mcs.obs.{name}.proxy"),
    "target": ("mcs.obs.{name}.cluster", "mcs.obs.{name}.capacity", "mcs.obs.{name}.delegate.*"),
    "scheduler": ("mcs.dec.>", "mcs.obs._clock"),
}
"""The subjects that each role may append to. `{name}` is the agent's cluster."""


class PermissionChecker:
    """A checker that allows each process only the NATS subjects of its roles.

    The name of a process must start with `scheduler` or have the form `agent-<cluster>-<number>`.
    An
    agent has all roles with which its cluster has ever joined. Before the first join, it has both
    the
    source and the target role.
    """

    def __init__(self, violations: Violations) -> None:
        self._violations = violations
        self._roles: dict[str, set[str]] = {}
        self._cache: dict[tuple[bool, str, str], bool] = {}

    def on_message(
        self, _message: StoredMessage, frame: DecisionFrame | ObservationFrame | None
    ) -> None:
        """Record the roles of a cluster if a newly stored message contains a join."""
        if isinstance(frame, ObservationFrame):
            for event in frame.events:
                if isinstance(event, ClusterJoined):
                    self._roles.setdefault(frame.cluster, set()).update(event.roles)
                    self._cache.clear()

    def check_read(self, process: str, subject: str) -> None:
        """Check that a process may read a subject or send a request on it."""
        if not self._is_allowed(READABLE_SUBJECTS, process, subject):
            self._violations.add("I9", f"{process} reads {subject}, which its role does not allow")

    def check_append(self, process: str, messages: Sequence[tuple[str, bytes]]) -> None:
        """Check that a process may write to the subjects of the messages that it appended."""
        for subject, _ in messages:
            if not self._is_allowed(WRITABLE_SUBJECTS, process, subject):
                self._violations.add(
                    "I9", f"{process} wrote on {subject}, which its role does not allow"
                )

    def _is_allowed(self, table: Mapping[str, Sequence[str]], process: str, subject: str) -> bool:
        key = (table is READABLE_SUBJECTS, process, subject)
        if key not in self._cache:
            self._cache[key] = self._matches_role(table, process, subject)
        return self._cache[key]

    def _matches_role(self, table: Mapping[str, Sequence[str]], process: str, subject: str) -> bool:
        name, roles = "", {"scheduler"}
        if process.startswith("agent-"):
            name = process.removeprefix("agent-").rpartition("-")[0]
            roles = self._roles.get(name) or {"source", "target"}
        patterns = [row.format(name=name) for role in sorted(roles) for row in table[role]]
        return any(includes_subject(pattern, subject) for pattern in patterns)


def includes_subject(pattern: str, subject: str) -> bool:
    """Return whether `pattern` matches every subject that `subject` matches.

    Both arguments may contain NATS wildcards.
    """
    pattern_tokens, tokens = pattern.split("."), subject.split(".")
    for index, expected in enumerate(pattern_tokens):
        if expected == ">":
            return index < len(tokens)
        if index >= len(tokens) or tokens[index] == ">" or (expected not in {"*", tokens[index]}):
            return False
    return len(pattern_tokens) == len(tokens)


class SecretScanner(logging.Handler):
    """A checker that searches messages, objects and log records for secret marker strings.

    It is a handler of the `mcs` logger, so call `close` at the end of a run. `secrets` maps each
    marker
    string to the only resource whose objects may contain it.
    """

    def __init__(self, secrets: Mapping[str, str], violations: Violations) -> None:
        super().__init__()
        self._secrets = secrets
        self._violations = violations
        if self._secrets:
            logging.getLogger("mcs").addHandler(self)

    def close(self) -> None:
        """Remove this handler from the `mcs` logger."""
        logging.getLogger("mcs").removeHandler(self)
        super().close()

    def emit(self, record: logging.LogRecord) -> None:
        """Search a log record for secrets."""
        self.scan(f"a log record of {record.name}", record.getMessage())

    def on_message(self, message: StoredMessage, _frame: object) -> None:
        """Search the subject and data of a newly stored message for secrets."""
        for secret in self._secrets:
            if secret.encode() in message.data or secret in message.subject:
                where = f"message {message.sequence} on {message.subject}"
                self._violations.add("I10", f"a secret leaked into {where}")

    def on_object_write(self, cluster: str, resource: str, manifest: Json) -> None:
        """Search a Kubernetes object that was written for secrets."""
        if self._secrets:
            metadata = manifest["metadata"]
            where = f"{resource} {metadata.get('namespace', '')}/{metadata['name']} in {cluster}"
            self.scan(where, msgspec.json.encode(manifest).decode(), allowed=resource)

    def scan(self, where: str, text: str, *, allowed: str | None = None) -> None:
        """Record a violation if `text` contains a secret.

        Args:
            where: The origin of the text, for the message of the violation.
            text: The text to search.
            allowed: The resource of the object that the text encodes. The secrets that belong in
                this resource are ignored.
        """
        if any(secret in text for secret, resource in self._secrets.items() if resource != allowed):
            self._violations.add("I10", f"a secret leaked into {where}")
