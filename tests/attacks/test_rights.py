"""Each member has exactly the NATS permissions of its role."""

from pathlib import Path

import pytest

from tests.attacks import rights
from tests.attacks.federation import ADMIN, AUDITOR, CLUSTERS, OPERATOR, SCHEDULER, running_server
from tests.attacks.rights import COLUMNS, RIGHTS

PAGE = Path(__file__).parents[2] / "docs" / "security.md"
MEMBERS = dict(
    zip(COLUMNS, [*CLUSTERS[:2], SCHEDULER, OPERATOR, AUDITOR, ADMIN], strict=True),
)


async def answer(_subject, _data):
    return b"answered"


@pytest.mark.live
@pytest.mark.parametrize("name", COLUMNS)
async def test_the_server_grants_each_member_exactly_its_permissions(tmp_path, name):
    async with running_server(tmp_path) as federation:
        await (await federation.connect(CLUSTERS[2])).answer("mcs.ctl.cluster3.*.resync", answer)
        attacker = await federation.attack(MEMBERS[name])
        found = {row.what: [await attempt(attacker) for attempt in row.attempts] for row in RIGHTS}

    assert found == {row.what: [name in row.holders] * len(row.attempts) for row in RIGHTS}


def test_the_documented_permission_table_is_current():
    assert rights.table() in PAGE.read_text()
