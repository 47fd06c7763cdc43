"""The pages for contributors name tests, layers and design decisions that exist."""

import inspect
import re
import subprocess
import sys
import textwrap

import mcs
from tests.docs.pages import DOCS, HEADING, ROOT, read_page, sections, table

ARCHITECTURE = "contributing/architecture.md"
TESTS = "contributing/tests.md"
DECISIONS = DOCS / "contributing" / "decisions"


def written_tests():
    return {
        f"{path.relative_to(ROOT)}::{name}"
        for path in (ROOT / "tests").rglob("test_*.py")
        for name in re.findall(r"^(?:async )?def (test_\w+)", path.read_text(), re.MULTILINE)
    }


def invariants():
    """Return the tests that are listed for each invariant, by its number."""
    return {
        number[1]: re.findall(r"^- `(\S+)`$", text, re.MULTILINE)
        for heading, text in sections(TESTS).items()
        if (number := re.match(r"(I\d+): ", heading))
    }


def test_every_invariant_is_listed_with_tests_that_exist():
    written = written_tests()
    found = invariants()
    text = sections(ARCHITECTURE, level=2)["Invariants"]

    assert list(found) == [f"I{number}" for number in range(1, 18)]
    assert list(found) == re.findall(r"^- \*\*(I\d+)\*\* ", text, re.MULTILINE)
    assert [test for tests in found.values() for test in tests if test not in written] == []
    assert all(found.values())


def test_every_test_named_after_an_invariant_is_listed_in_the_docs_of_that_invariant():
    found = invariants()
    wrong = [
        test
        for test in sorted(written_tests())
        if (number := re.search(r"_i(\d+)$", test)) and test not in found[f"I{number[1]}"]
    ]

    assert wrong == []


def test_every_security_guarantee_cites_tests_that_exist():
    text = read_page("contributing/security-tests.md")
    rows = {row[0]: re.findall(r"`(tests/\S+::\S+)`", row[1]) for row in table(text)}

    assert rows
    assert all(rows.values())
    assert {test for tests in rows.values() for test in tests} - written_tests() == set()


def test_every_claim_in_the_readme_is_covered_by_end_to_end_tests():
    rows = table(sections(TESTS, level=2)["Claims of the README"])
    listed = [re.findall(r"`(tests/\S+::\S+)`", row[1]) for row in rows]
    tests = {test for each in listed for test in each}
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", "e2e", *tests]

    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    assert all(listed)
    assert done.returncode == 0, done.stderr
    assert tests - {line.partition("[")[0] for line in done.stdout.splitlines()} == set()


def test_the_documented_list_of_layers_names_every_package():
    layers = inspect.getdoc(mcs).partition("    names")[2]
    layers = textwrap.dedent("    names" + layers)
    left = {name for line in layers.splitlines() for name in re.findall(r"\w+", line[:28])}
    modules = {each.stem for each in (ROOT / "mcs").iterdir() if not each.name.startswith("__")}

    assert left == modules
    assert layers.strip() in read_page(ARCHITECTURE)


def test_every_design_decision_has_the_standard_sections_and_is_listed_in_the_index():
    index = (DECISIONS / "README.md").read_text()
    links = []
    for page in sorted(DECISIONS.glob("[0-9]*.md")):
        title, *headings = (heading for _, heading in HEADING.findall(page.read_text()))
        assert title.startswith(page.name.partition("-")[0] + ". ")
        optional = [each for each in ("Rejected alternatives", "Consequences") if each in headings]
        assert headings == ["Context", "Decision", *optional], page.name
        links.append(f"[{title}]({page.name})")

    assert links
    assert sorted(re.findall(r"^- (\[\d{4}\. .+)$", index, re.MULTILINE)) == links


def test_every_design_decision_that_the_code_cites_exists():
    numbers = {page.name[:4] for page in DECISIONS.glob("[0-9]*.md")}
    files = [ROOT / "pyproject.toml"]
    for folder in ("mcs", "simulator", "tests"):
        files += (ROOT / folder).rglob("*.py")
    cited = {
        number
        for path in files
        for number in re.findall(r"(?:[Dd]ecision|ADR)\s+(0\d{3})\b", path.read_text())
    }

    assert cited
    assert cited - numbers == set()
