"""Run Kubernetes' own end-to-end tests with remote pods. This needs root.

The exit status is 1 if a test fails that is not in tools/conformance/known_failures.toml.
"""

import argparse
import asyncio
import os
import shutil
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from mcs.names import VIRTUAL_NODE_PREFIX, VIRTUAL_NODE_TAINT
from tools.conformance import classes, clusters, results
from tools.conformance.clusters import SOURCE, TARGET, ConformanceFederation
from tools.conformance.results import Attempt, Verdict
from tools.conformance.workers import (
    PlannedTest,
    Suite,
    is_sequential_test,
    is_waiting_test,
    run_tests,
)
from tools.installation import parts

# The slowest tests observe a pod for four minutes, or wait up to five minutes for restarts.
_LONG_LIMIT_S = 420
_DEFAULT_LIMIT_S = 240
# Most known failures wait for something that never happens, and would pass well within this time.
_KNOWN_FAILURE_LIMIT_S = 120


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tools.conformance", description=__doc__)
    add = parser.add_argument
    add("--focus", default="", metavar="REGEX", help="run only the tests whose name matches")
    add("--skip", default="", metavar="REGEX", help="leave out the tests whose name matches")
    add("--list", action="store_true", help="print the names of the selected tests, and exit")
    add("--plain", action="store_true", help="do not elect the pods, to check the environment")
    add("--workers", type=int, default=6 * (os.cpu_count() or 1), help="default: 6 for each core")
    add("--retries", type=int, default=1, help="retries of an unexpected failure (default: 1)")
    add("--limit", type=int, metavar="SECONDS", help="use this time limit for every test")
    add("--output", type=Path, default=Path("build/conformance"), help="default: %(default)s")
    return parser.parse_args()


class _Run:
    """One run of the selected tests, including the retries."""

    def __init__(self, arguments: argparse.Namespace, names: Sequence[str]) -> None:
        self._arguments = arguments
        self._folder: Path = arguments.output.absolute()
        self._known_failures = {} if arguments.plain else results.read_known_failures()
        self._attempts: dict[str, list[Attempt]] = {name: [] for name in names}
        self._started_s = time.monotonic()

    async def run(self) -> bool:
        """Run the tests, print the summary, and return whether all failures are known."""
        for name in ("tests", "clusters"):
            shutil.rmtree(self._folder / name, ignore_errors=True)
            (self._folder / name).mkdir(parents=True)
        (self._folder / "workers.log").write_text("")
        print(f"Starting two clusters for {len(self._attempts)} tests. Logs go to {self._folder}.")
        async with ConformanceFederation() as federation, asyncio.TaskGroup() as tasks:
            source, target = (federation.planes[name].api for name in (SOURCE, TARGET))
            mirror = tasks.create_task(
                classes.mirror_classes(source, target, clusters.NAMESPACE_PREFIX)
            )
            suite, pending = self._define_suite(federation), list(self._attempts)
            try:
                for number in range(1, self._arguments.retries + 2):
                    planned = [self._plan(name, number) for name in pending]
                    await run_tests(suite, planned, self._arguments.workers)
                    pending = [name for name in pending if self._judge(name) is Verdict.FAILED]
            finally:
                mirror.cancel()
                federation.save_logs(self._folder / "clusters")
                self._print_summary()
        return not pending

    def _define_suite(self, federation: ConformanceFederation) -> Suite:
        source, kubectl = federation.planes[SOURCE], parts.locate("kubernetes")["kubectl"]
        assert source.machine is not None
        return Suite(
            command=[
                *(*source.machine.enter_network, "setpriv", "--pdeathsig=KILL"),
                str(parts.locate("conformance")["conformance"]),
                *(f"--kubeconfig={source.kubeconfig}", f"--kubectl-path={kubectl}"),
                *("--provider=skeleton", "--num-nodes=1", "--dump-logs-on-failure=false"),
                f"--non-blocking-taints={VIRTUAL_NODE_TAINT}",
                f"--storage.testdriver={Path(__file__).with_name('storage_driver.yaml')}",
                *("--ginkgo.v", "--ginkgo.no-color", "--ginkgo.silence-skips"),
                "--ginkgo.timeout=24h",
            ],
            environment={
                "PATH": f"{kubectl.parent}{os.pathsep}{os.environ['PATH']}",
                # kubectl writes its discovery cache to the home directory.
                "HOME": str(federation.folder),
            },
            folder=self._folder,
            namespace_prefix=clusters.NAMESPACE_PREFIX,
            namespace_labels={} if self._arguments.plain else clusters.NAMESPACE_LABELS,
            on_failure=lambda attempt: federation.save_objects(
                attempt.namespaces, attempt.log.with_suffix(".json")
            ),
            on_result=self._record,
        )

    def _plan(self, name: str, attempt_number: int) -> PlannedTest:
        log = self._folder / "tests" / results.format_log_name(name, attempt_number)
        waits, known = is_waiting_test(name), name in self._known_failures
        sequential = is_sequential_test(name)
        limit_s = _LONG_LIMIT_S if waits or sequential else _DEFAULT_LIMIT_S
        limit_s = self._arguments.limit or (_KNOWN_FAILURE_LIMIT_S if known else limit_s)
        return PlannedTest(name, log, limit_s, mostly_waits=waits or known, runs_last=sequential)

    def _judge(self, name: str) -> Verdict:
        return results.judge(self._attempts[name], self._known_failures)

    def _record(self, attempt: Attempt) -> None:
        self._attempts[attempt.name].append(attempt)
        minutes, seconds = divmod(int(time.monotonic() - self._started_s), 60)
        progress = f"{sum(map(bool, self._attempts.values()))}/{len(self._attempts)}"
        verdict = f"{self._judge(attempt.name)} in {attempt.duration_s:.0f} s"
        print(f"{minutes:2}:{seconds:02} {progress:>7} {verdict}: {attempt.name}", flush=True)

    def _print_summary(self) -> None:
        ended = {name: attempts for name, attempts in self._attempts.items() if attempts}
        (self._folder / "results.tsv").write_text(results.format_table(ended, self._known_failures))
        node = f"{SOURCE}-node" if self._arguments.plain else VIRTUAL_NODE_PREFIX + TARGET
        print(f"\n{results.format_summary(ended, self._known_failures, node)}")
        if unfinished := len(self._attempts) - len(ended):
            print(f"The run was interrupted before {unfinished} more tests had ended.")


def main() -> None:
    """Run the tests that the command line selects."""
    arguments = _parse_arguments()
    names = results.select_tests(results.read_tests(), arguments.focus, arguments.skip)
    if not names:
        sys.exit("No test matches --focus and --skip. Use --list alone to print all names.")
    if arguments.list:
        print(*names, sep="\n")
        return
    clusters.install()
    try:
        sys.exit(0 if asyncio.run(_Run(arguments, names).run()) else 1)
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
