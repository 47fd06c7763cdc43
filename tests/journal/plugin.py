"""A pytest plugin that records results in a journal, and leaves out the tests that have passed."""

import os
from datetime import UTC, datetime

import pytest

from tests.journal.entries import SUCCESSES, Entry, Journal

_PASSED = pytest.StashKey[list]()
_LEFT_OUT = pytest.StashKey[int]()


def pytest_addoption(parser):
    parser.addoption("--journal", metavar="FOLDER", help="record results, and resume from them")
    parser.addoption(
        "--journal-since",
        metavar="COMMIT",
        default="",
        help="also use the journal's results from this commit and later commits",
    )


def pytest_configure(config):
    if not config.option.journal:
        return
    # Only the main process reads the journal. xdist requires all workers to select the same tests,
    # including a worker that replaces a crashed worker after the journal has grown.
    if hasattr(config, "workerinput"):
        config.stash[_PASSED] = config.workerinput["passed"]
    else:
        config.pluginmanager.register(_Recorder(config))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Leave out the tests that have passed, unless an unfinished `in_order` module needs them."""
    if not config.option.journal:
        return
    passed = set(config.stash[_PASSED])
    unfinished = {item.path for item in items if item.nodeid not in passed}
    passed -= {
        item.nodeid
        for item in items
        if item.path in unfinished and item.get_closest_marker("in_order")
    }
    left_out = [item for item in items if item.nodeid in passed]
    items[:] = [item for item in items if item.nodeid not in passed]
    config.hook.pytest_deselected(items=left_out)
    config.stash[_LEFT_OUT] = len(left_out)
    if hasattr(config, "workeroutput"):
        config.workeroutput["left_out"] = len(left_out)


class _Recorder:
    """The hooks of the main process, which receives the reports of all workers."""

    def __init__(self, config):
        self._journal = Journal(config.option.journal, config.rootpath, config.option.journal_since)
        self._kubernetes = os.environ.get("MCS_KUBERNETES", "")
        self._entries = {}
        # The outcome of each test's current attempt, which a failing teardown can still change.
        self._outcomes = {}
        self._stash = config.stash
        self._stash[_LEFT_OUT] = 0
        self._stash[_PASSED] = [
            test
            for test, executions in self._journal.read(self._kubernetes).items()
            if executions[-1].outcome in SUCCESSES
        ]

    def pytest_report_header(self):
        return self._journal.describe(self._kubernetes)

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node):
        node.workerinput["passed"] = self._stash[_PASSED]

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node):
        if left_out := getattr(node, "workeroutput", {}).get("left_out"):
            self._stash[_LEFT_OUT] = left_out

    def pytest_runtest_logstart(self, nodeid):
        self._outcomes[nodeid] = "interrupted"
        if nodeid not in self._entries:
            self._entries[nodeid] = Entry(
                test=nodeid,
                kubernetes=self._kubernetes,
                commit=self._journal.commit,
                started=datetime.now(UTC).isoformat(),
            )
            self._journal.append(self._entries[nodeid])

    def pytest_runtest_logreport(self, report):
        test = report.nodeid
        # A worker can crash before it has announced its next test.
        if test not in self._entries:
            self.pytest_runtest_logstart(test)
        entry = self._entries[test]
        entry.duration_s = round(entry.duration_s + report.duration, 3)
        if report.outcome in {"failed", "rerun"}:
            entry.reruns += report.outcome == "rerun"
            entry.errors.append(report.longreprtext)
            entry.outcome = self._outcomes[test] = "failed"
            self._journal.append(entry)
        elif report.when == "teardown":
            entry.outcome = self._outcomes[test]
            self._journal.append(entry)
        elif (report.when == "call" or report.skipped) and self._outcomes[test] != "failed":
            self._outcomes[test] = "xfailed" if hasattr(report, "wasxfail") else report.outcome

    def pytest_sessionfinish(self, session):
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._stash[_LEFT_OUT]:
            session.exitstatus = pytest.ExitCode.OK

    def pytest_terminal_summary(self, terminalreporter):
        if count := self._stash[_LEFT_OUT]:
            terminalreporter.write_line(
                f"journal: {count} of the selected tests passed earlier, and did not run again. "
                "To start afresh, run `make soak-reset`.",
                yellow=True,
            )
