"""Checkers of the invariants in a simulated federation.

The invariants are listed in docs/contributing/architecture.md. I12 and the deadlines of I13 depend
on the plan of a run, so `simulator.guarantee` and `simulator.starvation` check them. For the same
reason, `simulator.groups` checks I16, and `simulator.volumes` checks I17.

The checkers observe mcs from the outside. They see the API servers, the event log, and the reads
and writes of each process. Each module checks one group of rules, which its docstring lists. The
checkers share as little code with mcs as possible, and prefer slow and obvious algorithms, so that
they do not repeat its bugs.
"""

from __future__ import annotations

from simulator.checkers.checkers import Checkers
from simulator.checkers.violations import Violation

__all__ = ["Checkers", "Violation"]
