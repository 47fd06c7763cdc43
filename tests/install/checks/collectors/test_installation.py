"""Tests that the age of the agent's Lease does not depend on the clock of the agent's node."""

import pytest

from mcs.errors import NotFound
from mcs.install.checks.collectors.installation import read_lease_renew_time

BY_NODE, BY_SERVER = "2026-01-01T00:00:00.000000Z", "2026-01-01T00:10:00Z"


class Leases:
    """An API server with this Lease."""

    def __init__(self, lease):
        self._lease = lease

    async def read(self, kind, name, *, namespace):
        if self._lease is None:
            raise NotFound("not found", code=404)
        return self._lease


def lease(*writes):
    fields = [{"time": time, "fieldsV1": {"f:spec": {field: {}}}} for time, field in writes]
    return {"metadata": {"managedFields": fields}, "spec": {"renewTime": BY_NODE}}


@pytest.mark.parametrize(
    ("found", "time"),
    [
        (None, None),
        (lease(), BY_NODE),
        (lease((BY_SERVER, "f:renewTime"), ("2026-02-01T00:00:00Z", "f:other")), BY_SERVER),
    ],
)
async def test_the_lease_renewal_time_comes_from_the_api_servers_clock(found, time):
    assert await read_lease_renew_time(Leases(found), "mcs-system") == time
