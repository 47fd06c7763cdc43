"""The journal file, and which of its results apply to the current code."""

import contextlib
import hashlib
import os
import subprocess
from pathlib import Path

import msgspec
import pytest

SUCCESSES = ("passed", "skipped", "xfailed")


class Entry(msgspec.Struct, kw_only=True):
    """The state of one execution of a test, including its reruns.

    Attributes:
        test: The test's ID in pytest.
        kubernetes: The value of `MCS_KUBERNETES`, which is empty for the default version.
        commit: The tested code, as `identify_code` returns it.
        started: The start time, which also identifies the execution.
        outcome: One of `SUCCESSES`, "failed", or "interrupted" until the test has ended.
        duration_s: The duration of all attempts, including their fixtures.
        reruns: How often pytest retried the test.
        errors: The tracebacks, which pytest does not print if it is killed.
    """

    test: str
    kubernetes: str
    commit: str
    started: str
    outcome: str = "interrupted"
    duration_s: float = 0.0
    reruns: int = 0
    errors: list[str] = []


def _git(root, *arguments, check=True):
    return subprocess.run(["git", *arguments], cwd=root, capture_output=True, check=check)


def identify_code(root):
    """Return the current commit, followed by `+` and a digest if there are uncommitted changes."""
    commit = _git(root, "rev-parse", "HEAD").stdout.decode()[:10]
    changes = _git(root, "diff", "--binary", "--no-ext-diff", "HEAD").stdout
    for name in _git(root, "ls-files", "-z", "--others", "--exclude-standard").stdout.split(b"\0"):
        # Other new files, such as the redirected output of a run, must not prevent resuming.
        if name.endswith(b".py"):
            changes += name + (root / os.fsdecode(name)).read_bytes()
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:6]}" if changes else commit


class Journal:
    """An append-only file of entries, which several runs of pytest may share.

    Args:
        folder: The folder of the file.
        root: The Git working tree that is tested.
        since: A commit. Results from this commit and its descendants count too, whereas by default
            only results from the current code count.
    """

    def __init__(self, folder, root, since=""):
        self.file = Path(folder).absolute() / "journal.jsonl"
        self.commit = identify_code(root)
        self._root, self._since = root, since
        if since and not self._counts_since("HEAD"):
            raise pytest.UsageError(f"SINCE={since} is invalid: choose a commit from `git log`")

    def append(self, entry):
        """Store an entry, which supersedes the earlier entries of the same execution."""
        self.file.parent.mkdir(parents=True, exist_ok=True)
        with self.file.open("ab", buffering=0) as file:
            # The line break comes first, because a killed run may have left an incomplete line.
            file.write(b"\n" + msgspec.json.encode(entry))
            os.fsync(file.fileno())

    def read(self, kubernetes):
        """Return each test's executions that count for a Kubernetes version, oldest first."""
        entries = self._read_executions(kubernetes)
        commits = set(filter(self._counts, {entry.commit for entry in entries}))
        executions = {}
        for entry in entries:
            if entry.commit in commits:
                executions.setdefault(entry.test, []).append(entry)
        return executions

    def describe(self, kubernetes):
        """Return lines that name the file, and say which of its results count."""
        since = f" and from all commits since {self._since}" if self._since else ""
        lines = [f"journal: {self.file}, using results from {self.commit}{since}"]
        commits = dict.fromkeys(entry.commit for entry in self._read_executions(kubernetes))
        if ignored := [commit for commit in commits if not self._counts(commit)]:
            lines.append(
                f"journal: ignoring results from other code, most recently {ignored[-1]}. "
                "To use them, set SINCE to the oldest commit that should count."
            )
        return lines

    def _read_executions(self, kubernetes):
        latest = {}
        for line in self.file.read_bytes().splitlines() if self.file.exists() else ():
            with contextlib.suppress(msgspec.DecodeError):
                entry = msgspec.json.decode(line, type=Entry)
                if entry.kubernetes == kubernetes:
                    latest[entry.test, entry.started] = entry
        return list(latest.values())

    def _counts(self, commit):
        if self._since:
            return self._counts_since(commit.partition("+")[0])
        return commit == self.commit

    def _counts_since(self, commit):
        done = _git(self._root, "merge-base", "--is-ancestor", self._since, commit, check=False)
        return done.returncode == 0
