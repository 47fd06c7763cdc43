"""Tests for the renewal of the webhook's CA and serving certificate."""

import datetime as dt

import pytest
from cryptography import x509

from mcs.adapters.http.webhook_certificates import (
    CA_KEY,
    CA_LIFETIME,
    CA_PROPAGATION_DELAY,
    SERVING_LIFETIME,
    CertificateAuthority,
)
from mcs.kubernetes.kinds import CA, CERTIFICATE, KEY

NOW = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
HOSTS = ("agent.mcs-system.svc", "10.0.0.1")
OWN = CertificateAuthority(HOSTS)


def renewed(data, after=dt.timedelta(0), issuer=OWN):
    return issuer.renew_if_due(data, (NOW + after).timestamp())


def serving(data):
    return x509.load_pem_x509_certificate(data[CERTIFICATE])


def authorities(data):
    return x509.load_pem_x509_certificates(data[CA])


FRESH = renewed({})


def test_an_empty_webhook_secret_is_filled_with_a_ca_and_a_serving_certificate():
    assert set(FRESH) == {CA, CA_KEY, CERTIFICATE, KEY}
    [authority] = authorities(FRESH)
    serving(FRESH).verify_directly_issued_by(authority)


def test_the_certificate_covers_dns_names_and_ip_addresses():
    names = serving(FRESH).extensions.get_extension_for_class(x509.SubjectAlternativeName).value

    assert names.get_values_for_type(x509.DNSName) == ["agent.mcs-system.svc"]
    assert [str(ip) for ip in names.get_values_for_type(x509.IPAddress)] == ["10.0.0.1"]


def test_certificates_are_kept_until_they_are_due_for_renewal():
    assert renewed(FRESH) is None
    assert renewed(FRESH, SERVING_LIFETIME / 2) is None


def test_the_webhook_certificate_is_renewed_by_the_same_ca_after_two_thirds_of_its_lifetime():
    made = renewed(FRESH, SERVING_LIFETIME * 0.67)

    assert made[CA] == FRESH[CA]
    assert made[CA_KEY] == FRESH[CA_KEY]
    assert made[CERTIFICATE] != FRESH[CERTIFICATE]
    serving(made).verify_directly_issued_by(authorities(made)[0])
    assert renewed(made, SERVING_LIFETIME * 0.67) is None


def test_the_webhook_certificate_is_reissued_when_its_host_names_change():
    made = renewed(FRESH, issuer=CertificateAuthority(["other"]))

    assert made[CA] == FRESH[CA]
    assert made[CERTIFICATE] != FRESH[CERTIFICATE]
    assert renewed(FRESH, issuer=CertificateAuthority(HOSTS[::-1])) is None


def test_a_new_ca_is_added_to_the_ca_bundle_before_it_signs_the_webhook_certificate():
    due = CA_LIFETIME * 0.67
    before = renewed(FRESH, due - dt.timedelta(days=40))

    announced = renewed(before, due)

    new, old = authorities(announced)
    assert old == authorities(before)[0]
    assert announced[CERTIFICATE] == before[CERTIFICATE]
    assert renewed(announced, due + CA_PROPAGATION_DELAY / 2) is None

    switched = renewed(announced, due + CA_PROPAGATION_DELAY)

    assert switched[CA] == announced[CA]
    serving(switched).verify_directly_issued_by(new)
    assert renewed(switched, due + CA_PROPAGATION_DELAY) is None


def test_renewal_of_the_webhook_certificate_waits_until_api_servers_trust_the_new_ca():
    due = CA_LIFETIME * 0.67
    before = renewed(FRESH, due - SERVING_LIFETIME * 0.7)

    assert renewed(before, due)[CERTIFICATE] == before[CERTIFICATE]


def test_an_expired_ca_is_removed_from_the_bundle():
    due = CA_LIFETIME * 0.67
    both = renewed(FRESH, due)

    made = renewed(both, CA_LIFETIME + dt.timedelta(days=1))

    assert len(authorities(both)) == 2
    assert len(authorities(made)) == 1


@pytest.mark.parametrize("key", [CA, CA_KEY, CERTIFICATE, KEY])
@pytest.mark.parametrize("value", [None, b"", b"nonsense"])
def test_missing_or_unreadable_certificates_in_the_secret_are_replaced(key, value):
    broken = {name: FRESH[name] for name in FRESH if name != key}
    if value is not None:
        broken[key] = value

    made = renewed(broken)

    serving(made).verify_directly_issued_by(authorities(made)[0])
    assert renewed(made) is None


@pytest.mark.parametrize(("mine", "theirs"), [(CERTIFICATE, KEY), (CA, CA_KEY)])
def test_a_certificate_and_a_key_that_do_not_match_are_replaced(mine, theirs):
    other = renewed({})

    made = renewed(FRESH | {theirs: other[theirs]})

    assert made[mine] != FRESH[mine]
    serving(made).verify_directly_issued_by(authorities(made)[0])


def test_a_key_that_another_tool_adds_to_the_secret_causes_no_renewal():
    issuer, now_s = CertificateAuthority(["a"]), 1_800_000_000
    data = issuer.renew_if_due({}, now_s)

    assert issuer.renew_if_due(data | {"keystore.p12": b"x"}, now_s) is None
