"""Counts function calls, as a measure of work that does not depend on the machine."""

import gc
import sys


def count_calls(work, events=("call", "c_call")):
    """Return the number of calls that `work` makes, by default of Python and C functions."""
    count = 0

    def see(_, event, __):
        nonlocal count
        count += event in events

    # A garbage collection would add the calls of finalizers that earlier tests have left behind.
    gc.disable()
    sys.setprofile(see)
    try:
        work()
    finally:
        sys.setprofile(None)
        gc.enable()
    return count
