"""Update the generated parts of `docs/performance.md` from the results in `docs/performance`.

    python -m bench.performance_page

A generated part starts with `<!-- targets -->` or `<!-- machine: BENCHMARK -->`, and ends with
`<!-- end -->`.
"""

from __future__ import annotations

import re
from itertools import groupby
from typing import Final

from bench.report import BenchmarkResult, format_number, format_table
from bench.saved_runs import FOLDER, load_saved_run
from bench.targets import TARGETS, PerformanceTarget

PAGE: Final = FOLDER.with_suffix(".md")
_BLOCK: Final = re.compile(
    r"(<!-- (targets|machine)(?:: (\w+))? -->\n).*?(<!-- end -->)", re.DOTALL
)


def update_generated_parts(page: str) -> str:
    """Return the text of the performance page with its generated parts brought up to date."""

    def render_block(match: re.Match[str]) -> str:
        content = describe_saved_run(match[3]) if match[2] == "machine" else format_targets_table()
        return f"{match[1]}\n{content}\n\n{match[4]}"

    return _BLOCK.sub(render_block, page)


def describe_saved_run(bench: str) -> str:
    """Return a description of the machine on which a benchmark's saved run was measured."""
    run = load_saved_run(bench)
    return run.description if run else "Not measured yet."


def format_targets_table() -> str:
    """Return a Markdown table that compares each performance target with its saved result."""
    rows = []
    for bench, group in groupby(TARGETS, lambda target: target.bench):
        run = load_saved_run(bench)
        by_case = {figure.case: figure for figure in (run.figures if run else [])}
        short = bool(run and run.short)
        for target in group:
            verdict = _judge_target(target, by_case.get(target.case), short=short)
            rows.append((bench, target.case, *verdict))
    return format_table(("bench", "case", "target", "measured", ""), rows)


def _judge_target(
    target: PerformanceTarget, figure: BenchmarkResult | None, *, short: bool
) -> tuple[str, str, str]:
    bound = f"{'≤' if target.most else '≥'} {format_number(target.value)}"
    if figure is None:
        return bound, "", "not measured"
    met = figure.value <= target.value if target.most else figure.value >= target.value
    verdict = "not judged: a short run" if short else "met" if met else "not met"
    return f"{bound} {figure.unit}", format_number(figure.value), verdict


def main() -> None:
    """Update the performance page and its plots."""
    from bench.plots import draw_plots

    PAGE.write_text(update_generated_parts(PAGE.read_text()))
    draw_plots(FOLDER)


if __name__ == "__main__":
    main()
