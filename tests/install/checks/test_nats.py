"""Tests for NATS problems that are not reproduced with a real test server."""

import msgspec

from mcs.install.checks.check import CheckSeverity, run_checks
from mcs.install.checks.nats import NATS_CHECKS, JetStreamStorageUsage, NatsFacts


def problems(**facts):
    results = run_checks(NATS_CHECKS, NatsFacts(**facts), "NATS")
    return {each.check: each for each in results if each.level is not CheckSeverity.OK}


def test_a_server_without_authentication_is_a_warning():
    (found,) = problems(is_open=True).values()

    assert (found.check, found.level) == ("nats-open", CheckSeverity.WARNING)
    assert found.problems[0].remedy == "mcs nats init"


def test_an_error_message_is_split_into_problem_and_remedy():
    (found,) = problems(unsuitable="nats-server at x is 2.9; mcs needs 2.12: upgrade it").values()

    assert found.check == "nats-version"
    assert msgspec.structs.astuple(found.problems[0])[:2] == (
        "nats-server at x is 2.9; mcs needs 2.12",
        "upgrade it",
    )


def test_the_command_in_a_nats_error_message_is_extracted_as_the_suggested_fix():
    (found,) = problems(
        refused=True, error="the certificate has expired: run `mcs nats renew`"
    ).values()

    assert found.problems[0].remedy == "mcs nats renew"


def test_an_expired_certificate_and_a_full_disk_are_errors():
    found = problems(
        certificates={"cluster c1": -1.0}, disks=(JetStreamStorageUsage("n1", 99, 100),)
    )

    assert {name: each.level for name, each in found.items()} == {
        "nats-certificates": CheckSeverity.ERROR,
        "nats-space": CheckSeverity.ERROR,
    }


def test_a_stream_that_is_close_to_the_limit_on_consumers_is_a_warning():
    (found,) = problems(consumers={"OBSERVATIONS": 799, "DECISIONS": 800}).values()

    assert (found.check, found.level) == ("nats-consumers", CheckSeverity.WARNING)
    assert [each.text.split(";")[0] for each in found.problems] == ["DECISIONS has 800 consumers"]


def test_jetstream_storage_without_a_size_limit_is_never_reported_as_full():
    assert (
        problems(
            disks=(
                JetStreamStorageUsage("account", 99, -1),
                JetStreamStorageUsage("no JetStream", 0, 0),
            )
        )
        == {}
    )
