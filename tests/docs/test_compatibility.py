"""The figures and the test names on the pages about compatibility and conformance are true."""

import re

from tests.controllers.reproductions import WORKLOADS
from tests.docs.pages import ROOT, read_page, sections, table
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


def test_every_workload_that_works_names_a_test_that_exists():
    working, tested = read_rows("Workloads that work"), read_rows("What we tested")
    cases = []

    assert list(tested) == list(working)
    for name, [text] in tested.items():
        path, function, case = re.fullmatch(
            r"`([\w/.]+)(?:::(\w+))?`(?:, case `(.+)`)?", text
        ).groups()
        if case:
            assert (ROOT / path).exists() and working[name][-1] == "Reproduction", name
            cases.append(case)
        else:
            assert f"def {function}(" in (ROOT / path).read_text(), name
    assert sorted(cases) == sorted(WORKLOADS)


def test_the_conformance_page_explains_every_known_failure():
    causes, total = list(read_known_failures().values()), len(read_tests())
    explanations = sections(CONFORMANCE)

    assert f"**{total - len(causes)} of {total} tests pass" in read_page(CONFORMANCE)
    assert explanations.keys() == set(causes)
    for cause, text in explanations.items():
        assert re.search(rf"\b{causes.count(cause)} tests?\b", text), cause
