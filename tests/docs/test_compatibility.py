"""The figures and claims on the pages about compatibility and conformance are true."""

import re

from tests.controllers.reproductions import WORKLOADS
from tests.docs.pages import ROOT, read_page, sections, table
from tests.docs.workload_evidence import REPRODUCTIONS, TESTS
from tools.conformance.results import read_known_failures, read_tests

COMPATIBILITY, CONFORMANCE = "workloads/compatibility.md", "reference/conformance.md"


def read_rows(heading):
    """Return the other cells of each workload in the last table of a section, by its name."""
    text = sections(COMPATIBILITY, level=2)[heading]
    rows = table(text[text.rindex("| Workload |") :])
    return {re.sub(r"\[(.*?)]\(.*?\)", r"\1", name): cells for name, *cells in rows}


def test_the_compatibility_page_counts_its_workloads_correctly():
    evidence = [cells[-1] for cells in read_rows("Workloads that work").values()]
    total = len(evidence) + len(read_rows("Workloads that do not work"))
    real, reproduced = evidence.count("Real tool"), evidence.count("Reproduction")
    page = read_page(COMPATIBILITY)

    assert (total, real + reproduced) == (30, len(evidence))
    assert f"**{len(evidence)} of the 30 workloads work.**" in page
    assert re.search(f"real tool for {real} of them, .* for the other {reproduced}[.]", page)


def test_every_workload_that_works_has_a_test():
    working = read_rows("Workloads that work")

    assert sorted([*TESTS, *REPRODUCTIONS]) == sorted(working)
    for path, function in TESTS.values():
        assert f"def {function}(" in (ROOT / path).read_text()
    assert {working[name][-1] for name in REPRODUCTIONS} == {"Reproduction"}
    assert sorted(REPRODUCTIONS.values()) == sorted(WORKLOADS)


def test_the_conformance_page_explains_every_known_failure():
    causes, total = list(read_known_failures().values()), len(read_tests())
    explanations = sections(CONFORMANCE)
    bugs = sections(CONFORMANCE, level=2).get("Unexpected failures", "").count("\n- ")

    assert f"**{total - len(causes) - bugs} of {total} tests pass" in read_page(CONFORMANCE)
    assert explanations.keys() == set(causes)
    for cause, text in explanations.items():
        assert re.search(rf"\b{causes.count(cause)} tests?\b", text), cause
