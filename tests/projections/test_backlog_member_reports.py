"""A later report of a group member updates the facts about the member's workload."""

import pytest
from msgspec.structs import replace

from mcs.events.groups import Group
from mcs.projections.backlog import ProxyTable
from mcs.projections.ledger import Ledger
from tests.log_builder import proxy

DEVICES = {"deviceclass.resource.kubernetes.io/gpu": 1}
FIRST = Group(name="Leader/1f", size=1, inferred=True, conflict="port 80")
LATER = replace(FIRST, workload="job/train", retries=9)


def fold(first, later, **changes):
    backlog, member = ProxyTable(Ledger()), replace(proxy("u1", group=first), requests=DEVICES)
    for event in member, replace(member, group=later, **changes):
        backlog.observe("c1", event, 5, keeps_member_details=True)
    (members,) = backlog.queue.groups.values()
    return members.declared["u1"], backlog.proxies["u1"].requests


@pytest.mark.parametrize("first", [FIRST, None])
@pytest.mark.parametrize("digest", ["d1", ""], ids=["remote", "local"])
def test_a_newer_agent_completes_the_report_of_an_older_agent(first, digest):
    assert fold(first, LATER, digest=digest) == (LATER, DEVICES)


def test_a_local_member_keeps_the_requests_of_its_resource_claims():
    assert fold(FIRST, LATER, digest="", requests={}) == (LATER, DEVICES)
