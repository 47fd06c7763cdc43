"""Updates the table of planted defects in docs/tests.md: `python -m tests.defects.page`."""

import re
from pathlib import Path

from tests.defects.detection import BUDGET, found
from tests.defects.table import DEFECTS

PAGE = Path(__file__).parents[2] / "docs" / "tests.md"
TITLE = "## Planted defects"
TEXT = (
    f"{TITLE}\n\n"
    f"`tests/defects` has {len(DEFECTS)} deliberate defects.\n"
    "Each changes a line or two of mcs while a test runs, and an invariant named for it must "
    f"catch it within {BUDGET} seeds.\n"
    "`python -m tests.defects.detection` searches all of them again (half an hour of one core), "
    "and `python -m tests.defects.page` writes this section.\n\n"
    "| defect | caught by | seed |\n|---|---|---|\n"
)


def section():
    """Return the whole section."""
    catches = found()
    rows = []
    for name, defect in DEFECTS.items():
        seed = catches[name].seed if name in catches else "none"
        rows.append(f"| {defect.what} | {', '.join(defect.caught_by)} | {seed} |\n")
    return TEXT + "".join(rows)


def _updated(page):
    """Return the page with the current section."""
    before, _, rest = page.partition(TITLE)
    after = re.search(r"^## ", rest, re.MULTILINE)
    tail = "\n" + rest[after.start() :] if after else ""
    return before + section() + tail


if __name__ == "__main__":
    PAGE.write_text(_updated(PAGE.read_text()))
