"""A source whose pod differs from its report, and the rejection by its target."""

from mcs.events.observations import DelegateRejected
from tests.decisions.placements import DELEGATE
from tests.support.executor_target import placed
from tests.support.members import USER_POD, Home
from tools.polling import eventually

FROM_C1 = {"from.multicluster-scheduler/c1": "enabled"}


def sends(**spec):
    """Fake a source agent that sends this pod, regardless of what it reported to the log."""
    return Home(spec={**USER_POD["spec"], **spec})


async def rejection(target, attempt=1):
    target.decide(placed(attempt, home=target.home))
    found = await eventually(lambda: target.published(DelegateRejected))
    assert await target.pod(DELEGATE) is None
    return found[-1]
