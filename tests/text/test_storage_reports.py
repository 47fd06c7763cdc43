"""`mcs log` describes the reports about claims in words instead of JSON."""

import pytest
from msgspec.structs import replace

from mcs.events.volumes import ClaimState
from mcs.text.storage_reports import describe_storage_report
from tests.support.volume_reports import claim, consent, gone, guest, profile


@pytest.mark.parametrize(
    ("report", "subject", "rest"),
    [
        (claim("data", ClaimState.HELD, "c2"), "claim default/data", "(1Gi) is held for c2"),
        (guest(), "guest claim default/mcs-c1-data", "(1Gi) for claim data of c1 is used"),
        (consent("c2", "c3"), "storage consent of namespace default", "covers c2, c3"),
        (profile("fast"), "StorageClass fast", "provisions volumes for the first pod"),
    ],
)
def test_a_report_names_its_object_even_if_it_is_gone_or_malformed(report, subject, rest):
    malformed = replace(report, value="{")
    assert describe_storage_report(report) == f"{subject} {rest}"
    assert describe_storage_report(gone(report)) == f"{subject} is no longer reported"
    assert describe_storage_report(malformed) == f"{subject} has an unreadable report"
