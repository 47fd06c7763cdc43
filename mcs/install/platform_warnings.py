"""Shows, at the end of `mcs install`, the warnings of `mcs check` about platforms and add-ons."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

from msgspec.structs import replace

from mcs.errors import NotReady
from mcs.install.checks.catalogue import AFTER_INSTALL_CHECKS
from mcs.install.checks.check import run_checks
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.webhook import FIREWALL_REMEDY, is_webhook_timeout
from mcs.install.diagnosis import read_cluster_facts
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.install.waiting import InstallProgress

# A new agent needs a few seconds to get its certificate, and to update its virtual nodes.
_ATTEMPTS: Final = 5
_POLL_S: Final = 3.0


@asynccontextmanager
async def warn_about_platforms_afterwards(
    sites: Sequence[InstallationSite], progress: InstallProgress
) -> AsyncIterator[None]:
    """Warn about conflicts with each cluster's platform and add-ons when the context exits.

    The warnings also appear after a `NotReady` error, because they may explain that error.
    """
    failure = None
    try:
        yield
    except* NotReady as group:
        failure = group
        if any(is_webhook_timeout(str(error)) for error in group.exceptions):
            progress.warn(f"an API server cannot reach the webhook of mcs\n  {FIREWALL_REMEDY}")
    for site, facts in zip(sites, await asyncio.gather(*map(_read_facts, sites)), strict=True):
        for result in run_checks(AFTER_INSTALL_CHECKS, facts, site.name):
            for problem in result.problems:
                progress.warn(f"{site.name}: {' '.join(problem.text.split())}\n  {problem.remedy}")
    if failure is not None:
        raise failure


async def _read_facts(site: InstallationSite) -> ClusterFacts:
    """Collect a cluster's data for `mcs check`, waiting briefly for virtual nodes to respond."""
    known = ClusterFacts(context=site.context, namespace=NAMESPACE)
    for _ in range(_ATTEMPTS):
        facts = await read_cluster_facts(site.api, known)
        nodes = facts.virtual_nodes.values()
        if not facts.unissued_requests and all(each.address and not each.error for each in nodes):
            return facts
        await asyncio.sleep(_POLL_S)
    overdue = tuple(each._replace(is_overdue=True) for each in facts.unissued_requests)
    return replace(facts, unissued_requests=overdue)
