"""Tests for the renewal time of certificates."""

import datetime as dt

import pytest

from mcs.adapters.certificates import create_ca, is_due_for_renewal

NOW = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
LIFE = dt.timedelta(days=300)


@pytest.mark.parametrize(
    ("passed", "due"), [(0.0, False), (0.66, False), (0.67, True), (1.1, True)]
)
def test_a_certificate_is_due_for_renewal_after_two_thirds_of_its_lifetime(passed, due):
    certificate = create_ca("test", NOW, LIFE).certificate

    assert is_due_for_renewal(certificate, NOW + passed * LIFE) is due
