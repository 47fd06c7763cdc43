"""The generated parts of docs/performance.md agree with the stored figures."""

import pytest

from bench import performance_page, saved_runs
from bench.machine import MachineInfo
from bench.report import BenchmarkResult
from bench.saved_runs import SavedRun

MACHINE = MachineInfo(
    processor="a processor",
    cores=2,
    memory_gib=24,
    kernel="Linux 6",
    load=0.0,
    date="2026-01-01",
    versions={"mcs": "1"},
)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setattr(saved_runs, "FOLDER", tmp_path)
    return tmp_path


def save(*, short):
    figures = [
        BenchmarkResult(
            bench="fold", case=case, value=value, unit="events/s", floor=None, ratio=None
        )
        for case, value in (("mixed", 600_000), ("steady changes", 10))
    ]
    saved_runs.save_run("fold", SavedRun(machine=MACHINE, short=short, figures=figures))


def block(words):
    return performance_page.update_generated_parts(
        f"before\n<!-- {words} -->\nstale\n<!-- end -->\nafter\n"
    )


def verdicts():
    return {
        line.split("|")[2].strip(): line.split("|")[-2].strip()
        for line in block("targets").splitlines()
        if line.startswith("| fold")
    }


def test_the_performance_page_matches_the_stored_figures():
    page = performance_page.PAGE.read_text()

    assert performance_page.update_generated_parts(page) == page, (
        "run: python -m bench.performance_page"
    )


@pytest.mark.usefixtures("folder")
def test_updating_the_performance_page_replaces_only_the_text_between_the_marker_comments():
    save(short=True)

    page = block("machine: fold")

    assert page.startswith("before\n<!-- machine: fold -->\n\nA short run")
    assert page.endswith("\n\n<!-- end -->\nafter\n")
    assert "2 cores of a processor" in page
    assert "stale" not in page
    assert performance_page.update_generated_parts(page) == page


@pytest.mark.usefixtures("folder")
def test_the_performance_page_shows_each_target_as_met_not_met_or_not_measured():
    save(short=False)

    assert verdicts()["mixed"] == "met"
    assert verdicts()["steady changes"] == "not met"
    assert verdicts()["full resync of nodes"] == "not measured"


@pytest.mark.usefixtures("folder")
def test_a_short_benchmark_run_is_not_judged_against_the_performance_targets():
    save(short=True)

    assert set(verdicts().values()) == {"not judged: a short run", "not measured"}


@pytest.mark.usefixtures("folder")
def test_a_benchmark_that_did_not_run_is_shown_as_not_measured():
    assert "Not measured yet." in block("machine: fold")
