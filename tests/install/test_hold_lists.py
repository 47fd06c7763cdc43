"""An upgrade removes the hold lists that the installed version has not kept up to date."""

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.admission.hold_policy import build_hold_policy
from mcs.deployment.kinds import get_kind_of_manifest
from mcs.install.hold_lists import remove_outdated_hold_lists
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import NAMESPACES
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.members import KEYS


@pytest.mark.parametrize("is_rolled_back", [True, False])
async def test_a_hold_list_is_removed_only_after_a_rollback(is_rolled_back):
    site = InstallationSite("c1", "c1", MemoryCluster("c1", SystemClock()))
    policy, _ = build_hold_policy(KEYS)
    if is_rolled_back:
        del policy["spec"]["matchConstraints"]["namespaceSelector"]
    await site.api.create(get_kind_of_manifest(policy), policy)
    labels = {KEYS.hold_list: "complete"}
    await site.api.patch(NAMESPACES, "default", {"metadata": {"labels": labels}})

    await remove_outdated_hold_lists(site)

    listed = await site.api.list(NAMESPACES, labels=KEYS.hold_list)
    assert len(listed.items) == (0 if is_rolled_back else 1)
