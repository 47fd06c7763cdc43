"""Helpers that find the active scheduler from the schedulers' log output."""

import re

from tests.chaos.supervisor import TRACEBACK

_ACTIVE = re.compile(r"active: term (\d+)")


def term_of(scheduler):
    """Return the newest term of this process; 0 if it was never active."""
    terms = _ACTIVE.findall(scheduler.log.read_text(errors="replace"))
    return int(terms[-1]) if terms else 0


def active(federation):
    """Return the scheduler with the newest term."""
    return max((each for each in federation.schedulers if each.running), key=term_of)


def other(federation, scheduler):
    """Return a scheduler other than the given one."""
    return next(each for each in federation.schedulers if each is not scheduler)


async def successor(federation, term):
    """Wait until a scheduler is active in a later term, and return it."""
    await federation.wait("a take-over", lambda: term_of(active(federation)) > term)
    return active(federation)


def crashed(processes):
    """Return the logs of processes that ended with an unexpected exit code."""
    texts = {each.name: each.log.read_text(errors="replace") for each in processes}
    return [name for name, text in texts.items() if TRACEBACK.search(text)]
