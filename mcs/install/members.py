"""Waits until clusters have joined the federation, as the log shows it."""

from __future__ import annotations

from collections.abc import Sequence

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.app.history import connect_history
from mcs.deployment.nats_accounts import NatsRole
from mcs.deployment.permissions import AGENT_APP
from mcs.install.nats import source
from mcs.install.rollouts import last_line
from mcs.install.sites import NAMESPACE, Site
from mcs.install.waiting import Steps, wait
from mcs.kubernetes.kinds import PODS
from mcs.projections.state import State
from mcs.query.status.model import states_of

_LIMIT_S = 120.0


async def wait_for_members(sites: Sequence[Site], folder: CredentialsFolder, steps: Steps) -> None:
    """Wait until all clusters are in the federation, and report what they do.

    Raises:
        NotReady: one has not joined; the message has the last line of its agent's log.
    """
    async with connect_history(source(folder, NatsRole.OPERATOR), name="mcs install") as history:
        state = await history.at()

        async def look() -> str:
            await history.catch_up(state)
            for site in sites:
                if lacks := _lacks(state, site.name):
                    return f"{site.name} {lacks}: {await _agents_log(site)}"
            return ""

        await wait(steps, "federation", look, _LIMIT_S)
    steps.done(f"{', '.join(site.name for site in sites)} are in the federation")


def _lacks(state: State, name: str) -> str:
    member = state.membership.members.get(name)
    if member is None:
        return "has not joined"
    found = [each for each in states_of(state, member) if each not in {"ok", "cordoned"}]
    return f"is not ready ({', '.join(found)})" if found else ""


async def _agents_log(site: Site) -> str:
    labels = f"app.kubernetes.io/name={AGENT_APP}"
    pods = await site.api.list(PODS, namespace=NAMESPACE, labels=labels)
    lines = [await last_line(site, pod) for pod in pods.items]
    return next(filter(None, lines), "its agent has logged nothing yet")
