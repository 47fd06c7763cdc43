"""`mcs install` shows lasting problems of the platform, even if a test pod fails."""

from types import SimpleNamespace

import pytest

from mcs.errors import NotReady
from mcs.install import platform_warnings
from mcs.install.checks.cluster_facts import ClusterFacts, VirtualNodeFacts
from mcs.install.sites import InstallationSite

BLOCKED = ClusterFacts(virtual_nodes={"c2": VirtualNodeFacts(address="a:1", error="timed out")})


def watch_installation(monkeypatch, warnings, *states):
    """Return the context manager for a cluster that goes through `states`."""
    remaining = iter(states)

    async def read(_api, _known):
        return next(remaining, states[-1])

    monkeypatch.setattr(platform_warnings, "read_cluster_facts", read)
    monkeypatch.setattr(platform_warnings, "_POLL_S", 0)
    return platform_warnings.warn_about_platforms_afterwards(
        [InstallationSite("c1", "c1", None)], SimpleNamespace(warn=warnings.append)
    )


async def test_a_node_that_soon_becomes_reachable_causes_no_warning(monkeypatch):
    warnings = []

    async with watch_installation(monkeypatch, warnings, BLOCKED, ClusterFacts()):
        pass

    assert warnings == []


async def test_a_firewall_is_reported_before_the_failure_of_a_test_pod(monkeypatch):
    warnings = []
    error = NotReady('Post "https://mcs-agent.mcs-system.svc:443/mutate": deadline exceeded')

    with pytest.raises(ExceptionGroup) as raised:
        async with watch_installation(monkeypatch, warnings, BLOCKED):
            raise ExceptionGroup("test pods", [error])

    assert raised.value.exceptions == (error,)
    webhook, node = warnings
    assert "port 9443" in webhook
    assert node.startswith("c1: the API server cannot reach node mcs-c2")
