"""The README agrees with the pages that it summarizes."""

import re

import pytest

from tests.docs.pages import read_page


@pytest.mark.parametrize(
    ("page", "pattern"),
    [
        ("getting-started/quickstart.md", r"\$ mcs install .*"),
        ("workloads/compatibility.md", r"real tool for \d+"),
        ("reference/conformance.md", r"\*\*(\d+ of \d+) tests pass"),
    ],
)
def test_the_readme_repeats_commands_and_figures_exactly(page, pattern):
    (statement,) = re.findall(pattern, read_page(page))

    assert re.search(re.escape(statement) + r"\s", read_page("../README.md"))
