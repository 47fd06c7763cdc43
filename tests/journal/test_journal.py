"""The journal of the soak tests, tried with real runs of pytest in a small repository."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.journal.entries import Entry, Journal

pytestmark = pytest.mark.needs("git")

MODULE = """
import os, pytest, unittest

pytestmark = [pytest.mark.soak, pytest.mark.kubernetes, {marks}]

@pytest.fixture
def resource(name):
    yield
    assert os.environ.get(name) != "teardown"

@pytest.mark.parametrize("name", "abc")
def test_it(name, resource, request):
    with open("ran", "a") as file:
        file.write(name)
    match os.environ.get(name):
        case "kill":
            os.kill(os.getpid(), 9)
        case "fail":
            raise ValueError("the cause")
        case "flake":
            assert request.node.execution_count > 1
        case "skip":
            raise unittest.SkipTest
"""
XDIST = ("-p", "xdist.plugin", "-n", "2")
RERUNS = ("-p", "pytest_rerunfailures", "--reruns=1")


class Repository:
    """A repository with the tests a, b and c, which environment variables of these names break."""

    def __init__(self, root, marks=""):
        self.root = root
        (root / "pytest.ini").write_text("[pytest]\nmarkers =\n soak\n kubernetes\n in_order")
        (root / "test_some.py").write_text(MODULE.format(marks=marks))
        self.run("git", "init")
        self.run("git", "add", ".")
        self.commit()

    def run(self, *command, **variables):
        environment = {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": str(Path(__file__).parents[2]),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            **variables,
        }
        done = subprocess.run(
            command, cwd=self.root, env=environment, capture_output=True, text=True, check=False
        )
        self.output = done.stdout + done.stderr
        return done.returncode

    def commit(self):
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
        assert self.run("git", *identity, "commit", "--allow-empty", "-m", "Change") == 0

    def run_tests(self, *options, **variables):
        """Return the exit code of pytest, and the names of the tests that ran."""
        (self.root / "ran").write_text("")
        command = (sys.executable, "-m", "pytest", "-p", "tests.journal.plugin", "--journal=j")
        status = self.run(*command, *options, **variables)
        return status, "".join(sorted((self.root / "ran").read_text()))

    def summarize(self, *options):
        return self.run(sys.executable, "-m", "tests.journal.summary", "--journal=j", *options)

    def open_journal(self, since=""):
        return Journal(self.root / "j", self.root, since)

    def record(self, test):
        journal = self.open_journal()
        journal.append(Entry(test=test, kubernetes="", commit=journal.commit, started=""))


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path)


def test_a_killed_run_continues_with_the_interrupted_test(repository):
    assert repository.run_tests(b="kill") == (-signal.SIGKILL, "ab")
    assert repository.summarize() == 1
    assert "1 passed, 0 failed, 1 interrupted, 1 not run" in repository.output

    assert repository.run_tests(c="skip") == (0, "bc")
    assert repository.summarize() == 0
    assert "2 passed, 0 failed, 1 skipped, 0 not run" in repository.output
    assert f"PASSED on {repository.open_journal().commit}" in repository.output


def test_a_parallel_run_resumes_after_a_worker_has_crashed(repository):
    assert repository.run_tests(*XDIST, b="kill") == (1, "abc")
    assert repository.run_tests(*XDIST) == (0, "b")
    assert repository.run_tests(*XDIST) == (0, "")
    assert "3 of the selected tests passed earlier" in repository.output
    assert repository.run_tests("-k", "misspelled") == (pytest.ExitCode.NO_TESTS_COLLECTED, "")


def test_failures_and_reruns_stay_visible_after_the_tests_have_passed(repository):
    repository.run_tests(*RERUNS, a="flake", b="fail", c="teardown")

    (a,), (b,), (c,) = repository.open_journal().read("").values()
    assert [each.outcome for each in (a, b, c)] == ["passed", "failed", "failed"]
    assert (a.reruns, b.reruns) == (1, 1)
    assert "ValueError: the cause" in b.errors[0]
    assert repository.run_tests() == (0, "bc")
    assert repository.summarize() == 0
    assert repository.output.count("RERUN") == 3


def test_an_unfinished_module_whose_tests_build_on_each_other_starts_again(tmp_path):
    repository = Repository(tmp_path, marks="pytest.mark.in_order")

    assert repository.run_tests(c="fail") == (1, "abc")
    assert repository.run_tests(a="fail") == (1, "abc")
    assert repository.run_tests() == (0, "abc")
    assert repository.run_tests() == (0, "")


def test_each_kubernetes_version_has_its_own_results(repository):
    repository.run_tests()

    assert repository.run_tests(MCS_KUBERNETES="1.32", a="fail") == (1, "abc")
    assert repository.summarize("--versions=1.32 1.37", "test_some.py") == 1
    assert "Soak tests: 3 passed, 0 failed, 0 not run" in repository.output
    assert "Kubernetes 1.32: 2 passed, 1 failed, 0 not run" in repository.output
    assert "Kubernetes 1.37: 0 passed, 0 failed, 3 not run" in repository.output


def test_results_of_an_earlier_commit_count_only_on_request(repository):
    repository.run_tests(c="fail")
    repository.commit()

    assert repository.run_tests("--journal-since=HEAD~1") == (0, "c")
    assert repository.summarize("--journal-since=HEAD~1") == 0
    assert "PASSED WITH OLDER RESULTS: 2 of 3" in repository.output
    assert len(repository.open_journal("HEAD").read("")) == 1
    assert repository.summarize() == 1
    assert "ignoring results from other code" in repository.output
    assert repository.run_tests() == (0, "ab")


@pytest.mark.parametrize("file", ["pytest.ini", "new.py"])
def test_each_uncommitted_change_invalidates_the_results(repository, file):
    for text in ("# first", "# second"):
        repository.record("a")
        assert list(repository.open_journal().read("")) == ["a"]
        (repository.root / file).write_text(text)
        assert repository.open_journal().read("") == {}


def test_an_incomplete_line_does_not_damage_other_entries(repository):
    repository.record("a")
    repository.record("b")
    file = repository.open_journal().file
    file.write_bytes(file.read_bytes()[:-9])
    repository.record("c")

    assert list(repository.open_journal().read("")) == ["a", "c"]


def test_an_unknown_commit_is_refused(repository):
    with pytest.raises(pytest.UsageError, match="SINCE=absent is invalid"):
        repository.open_journal("absent")
