"""The generated nats-server accounts. `tests/attacks` tests them against a real server."""

import msgspec
import pytest

from mcs.deployment.nats_accounts import (
    LOG_ACCOUNT,
    REQUESTS_ACCOUNT,
    NatsMember,
    NatsRole,
    build_nats_accounts,
    build_nats_server_settings,
)
from mcs.errors import BadName

MEMBERS = [
    NatsMember(NatsRole.CLUSTER, "c1"),
    NatsMember(NatsRole.CLUSTER, "c2"),
    NatsMember(NatsRole.SCHEDULER, "one"),
    NatsMember(NatsRole.OPERATOR, "alice"),
    NatsMember(NatsRole.AUDITOR, "bob"),
    NatsMember(NatsRole.ADMIN, "admin"),
]


def imported(name, exporter):
    """Return the subjects that an account imports from another account."""
    found = build_nats_accounts(MEMBERS)[name]["imports"]
    services = [each["service"] for each in found]
    return {each["subject"] for each in services if each["account"] == exporter}


def test_the_name_in_each_client_certificate_maps_to_exactly_one_nats_account():
    users = {
        each["user"]: name
        for name, account in build_nats_accounts(MEMBERS).items()
        for each in account.get("users", ())
    }
    assert users == {
        "c1.cluster.mcs": "c1",
        "c2.cluster.mcs": "c2",
        "one.scheduler.mcs": LOG_ACCOUNT,
        "admin.admin.mcs": LOG_ACCOUNT,
        "alice.operator.mcs": "OPERATOR_alice",
        "bob.auditor.mcs": "AUDITOR_bob",
    }


def test_all_clusters_have_the_same_permissions_except_for_their_names():
    mine = {subject.replace("c1", "NAME") for subject in imported("c1", LOG_ACCOUNT)}
    assert mine == {subject.replace("c2", "NAME") for subject in imported("c2", LOG_ACCOUNT)}
    assert imported("c1", REQUESTS_ACCOUNT) == {"mcs.ctl.*.c1.*"}


def test_adding_a_cluster_leaves_the_log_account_and_other_clusters_unchanged():
    before, after = (
        build_nats_accounts(MEMBERS),
        build_nats_accounts([*MEMBERS, NatsMember(NatsRole.CLUSTER, "c3")]),
    )
    assert {name for name in after if after[name] != before.get(name)} == {REQUESTS_ACCOUNT, "c3"}


def test_the_nats_accounts_do_not_depend_on_the_order_of_members():
    assert build_nats_accounts(MEMBERS) == build_nats_accounts([*reversed(MEMBERS), MEMBERS[0]])


@pytest.mark.parametrize("name", ["LOG", "a.b", "*", ""])
def test_a_member_name_that_is_not_a_dns_label_is_refused(name):
    for role in NatsRole:
        with pytest.raises(BadName):
            build_nats_accounts([NatsMember(role, name)])


def test_the_nats_server_settings_are_valid_json_without_passwords():
    settings = msgspec.json.encode(build_nats_server_settings(MEMBERS, "/etc/nats"))
    assert b"password" not in settings
    assert b'"verify_and_map":true' in settings
