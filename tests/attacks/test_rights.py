"""Each member has exactly the NATS permissions of its role."""

import pytest

from tests.attacks import rights
from tests.attacks.federation import ADMIN, AUDITOR, CLUSTERS, OPERATOR, SCHEDULER, running_server
from tests.attacks.rights import COLUMNS, RIGHTS
from tests.docs.pages import read_page

MEMBERS = dict(
    zip(COLUMNS, [*CLUSTERS[:2], SCHEDULER, OPERATOR, AUDITOR, ADMIN], strict=True),
)


async def answer(_subject, _data):
    return b"answered"


@pytest.mark.live
@pytest.mark.parametrize("name", COLUMNS)
async def test_the_nats_server_grants_each_user_exactly_the_intended_permissions(tmp_path, name):
    async with running_server(tmp_path) as federation:
        await (await federation.connect(CLUSTERS[2])).answer("mcs.ctl.cluster3.*.resync", answer)
        attacker = await federation.attack(MEMBERS[name])
        found = {row.what: [await attempt(attacker) for attempt in row.attempts] for row in RIGHTS}

    assert found == {row.what: [name in row.holders] * len(row.attempts) for row in RIGHTS}


def test_the_documented_table_of_nats_permissions_is_up_to_date():
    assert rights.table() in read_page("reference/permissions.md")
