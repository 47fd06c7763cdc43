"""Measure the figures behind the sizing advice: the size of the log, and the memory of agents.

    python -m bench.sizing [--short] [--only log|memory]

`sizing_log` and `sizing_memory` describe the two methods. Both use real agents on real control
planes. The results are sizes, so they hardly depend on the machine.
"""

from __future__ import annotations

import asyncio

from bench.report import Report, parse_arguments
from bench.sizing_log import measure_log
from bench.sizing_memory import measure_memory

_PARTS = {"log": measure_log, "memory": measure_memory}


async def main() -> None:
    """Run the selected parts of the benchmark."""
    options = parse_arguments(__doc__, only="")
    if options.only and options.only not in _PARTS:
        raise SystemExit(f"--only must be one of: {', '.join(_PARTS)}")
    report = Report("sizing")
    for name in [options.only] if options.only else _PARTS:
        await _PARTS[name](report, short=options.short)
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
