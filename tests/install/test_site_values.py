"""Values change the roles and the domain of a cluster only if no pods are abandoned."""

from unittest.mock import AsyncMock

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import BadSettings
from mcs.install import site_values
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import Metadata, Object
from mcs.kubernetes.ownership import PodRole
from mcs.kubernetes.status.rollout import ReplicatedWorkload
from mcs.testing.api_server.cluster import MemoryCluster
from tests.install.given_values import parse_options

INSTALLED = {"mcs-agent": ReplicatedWorkload()}


def build_site(name, **fields):
    return InstallationSite(name, name, MemoryCluster(name, SystemClock()), **fields)


async def test_only_an_unused_role_can_be_removed(monkeypatch):
    proxy = Object(metadata=Metadata(namespace="ml", name="train"))
    pods = {PodRole.PROXY: [proxy], PodRole.DELEGATE: []}
    monkeypatch.setattr(site_values, "list_pods_by_role", AsyncMock(return_value=pods))
    sites = [build_site("a", deployments=INSTALLED)]

    (source,) = await site_values.apply_values_to_sites(
        sites, parse_options("agent.roles={source}")
    )

    assert source.roles == ("source",)
    with pytest.raises(BadSettings, match="role source from a, because pods such as ml/train"):
        await site_values.apply_values_to_sites(sites, parse_options("agent.roles={target}"))


async def test_a_new_cluster_inherits_the_domain():
    sites = [build_site("new"), build_site("a", deployments=INSTALLED, domain="example.com")]

    new, _ = await site_values.apply_values_to_sites(sites, parse_options())

    assert new.domain == "example.com"
