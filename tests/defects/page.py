"""Updates the table of planted defects in the manual: `python -m tests.defects.page`."""

import re
from pathlib import Path

from tests.defects.detection import BUDGET, VARIANTS, found
from tests.defects.table import DEFECTS

PAGE = Path(__file__).parents[2] / "docs" / "contributing" / "tests.md"
TITLE = "## Planted defects"
TEXT = f"""{TITLE}

A planted defect is a deliberate bug that changes a line or two of mcs while a test runs.
The [simulator](simulator.md) must find each of the {len(DEFECTS)} defects in `make test-e2e`.
The table lists the invariants that each defect may violate, and a seed that finds the defect.
The entry "crash" means that a process fails with an unexpected error.
The entry "determinism" means that two runs of the same seed differ.

Whether a seed finds its defect depends on random latencies, which any new request in mcs shifts.
Each test therefore runs its simulation up to {VARIANTS} times, and changes only the latencies.
If the test still misses its defect, run `make seeds DEFECT="part of the name"`.
That command searches up to {BUDGET} seeds, and updates this table.
Without `DEFECT`, the command checks all seeds, and replaces the seeds that no longer work.

| Defect | Detected as | Seed |
|---|---|---|
"""


def section():
    """Return the whole section."""
    catches = found()
    rows = []
    for name, defect in DEFECTS.items():
        seed = catches[name].seed if name in catches else "none"
        what = defect.what[0].upper() + defect.what[1:]
        rows.append(f"| {what} | {', '.join(defect.caught_by)} | {seed} |\n")
    return TEXT + "".join(rows)


def _updated(page):
    """Return the page with the current section."""
    before, _, rest = page.partition(TITLE)
    after = re.search(r"^## ", rest, re.MULTILINE)
    tail = "\n" + rest[after.start() :] if after else ""
    return before + section() + tail


if __name__ == "__main__":
    PAGE.write_text(_updated(PAGE.read_text()))
