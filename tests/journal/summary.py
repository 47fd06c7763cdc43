"""Reports the state of the whole soak tier: `make soak-summary`."""

import contextlib
import io
import sys
from collections import Counter
from datetime import timedelta
from pathlib import Path

import click
import pytest

from tests.journal.entries import SUCCESSES, Journal


class _Collector:
    def pytest_collection_finish(self, session):
        self.items = session.items


def collect_tests():
    """Return all current tests, because the journal does not know the tests that never started."""
    collector = _Collector()
    with contextlib.redirect_stdout(io.StringIO()) as output:
        # This process has already imported modules whose assertions pytest would want to rewrite.
        ignored = "ignore::pytest.PytestAssertRewriteWarning"
        status = pytest.main(["--collect-only", "-qq", "-W", ignored], plugins=[collector])
    if status:
        raise click.ClickException(f"pytest cannot collect the tests:\n{output.getvalue()}")
    return collector.items


def print_results(title, tests, executions):
    """Print the state of these tests, and return the last entries of the successful tests."""
    latest = [executions[test][-1] for test in tests if test in executions]
    counts = Counter(passed=0, failed=0)
    counts.update(entry.outcome for entry in latest)
    counts["not run"] = len(tests) - len(latest)
    duration = timedelta(seconds=round(sum(entry.duration_s for entry in latest)))
    totals = ", ".join(f"{count} {outcome}" for outcome, count in counts.items())
    click.echo(f"\n{title}: {totals} (test time {duration})")
    dates = {entry.commit: entry.started for entry in sorted(latest, key=lambda e: e.started)}
    for commit, started in dates.items():
        count = sum(entry.commit == commit for entry in latest)
        click.echo(f"  {count} on {commit}, last at {started[:16]}Z")
    for entry in latest:
        failed_on = dict.fromkeys(each.commit for each in executions[entry.test] if each.errors)
        if entry.outcome not in SUCCESSES:
            click.echo(f"  {entry.outcome.upper()} {entry.test} on {entry.commit}")
        elif failed_on:
            click.echo(f"  RERUN {entry.test} failed earlier on {', '.join(failed_on)}")
    missing = Counter(test.partition("::")[0] for test in tests if test not in executions)
    for module, count in sorted(missing.items()) if latest else ():
        click.echo(f"  NOT RUN {module} ({count})")
    return [entry for entry in latest if entry.outcome in SUCCESSES]


@click.command()
@click.option("--journal", "folder", required=True, help="The journal's folder.")
@click.option("--journal-since", "since", default="", help="The oldest commit that counts.")
@click.option("--versions", default="", help="Other Kubernetes versions, separated by spaces.")
@click.argument("cluster_tests", nargs=-1)
def main(folder, since, versions, cluster_tests):
    """Print the state of the soak tier, and fail unless every test has passed.

    CLUSTER_TESTS are the folders whose tests must also pass on the other Kubernetes versions.
    """
    try:
        journal = Journal(folder, Path.cwd(), since)
    except pytest.UsageError as error:
        raise click.UsageError(str(error)) from None
    click.echo("\n".join(journal.describe("")))
    items = collect_tests()
    suites = {"": [item.nodeid for item in items if item.get_closest_marker("soak")]}
    for version in versions.split():
        suites[version] = [
            item.nodeid
            for item in items
            if item.get_closest_marker("kubernetes") and item.nodeid.startswith(cluster_tests)
        ]
    passed = []
    for version, tests in suites.items():
        title = f"Kubernetes {version}" if version else "Soak tests"
        passed += print_results(title, tests, journal.read(version))
    total = sum(map(len, suites.values()))
    if len(passed) < total:
        click.echo(f"\nNOT PASSED: {total - len(passed)} of {total} tests have yet to pass.")
        sys.exit(1)
    if older := sum(entry.commit != journal.commit for entry in passed):
        click.echo(f"\nPASSED WITH OLDER RESULTS: {older} of {total} tests ran on other code.")
    else:
        click.echo(f"\nPASSED on {journal.commit}.")


if __name__ == "__main__":
    main()
