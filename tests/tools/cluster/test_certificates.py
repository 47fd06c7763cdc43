"""Tests of the CA that issues the server and client certificates of a control plane."""

import datetime as dt

from cryptography import x509

from tools.cluster.certificates import Authority, create_signing_key


def test_a_client_certificate_has_the_user_as_common_name_and_groups_as_organizations(tmp_path):
    authority = Authority(tmp_path)
    pair = authority.client("admin", "ada", ("system:masters",))
    certificate = x509.load_pem_x509_certificate(pair.certificate.read_bytes())
    signer = x509.load_pem_x509_certificate(authority.pair.certificate.read_bytes())
    certificate.verify_directly_issued_by(signer)
    assert certificate.subject.rfc4514_string() == "CN=ada,O=system:masters"
    assert certificate.not_valid_after_utc - dt.datetime.now(dt.UTC) > dt.timedelta(days=1)


def test_a_server_certificate_lists_its_dns_names_and_ip_addresses(tmp_path):
    pair = Authority(tmp_path).server("server", ["localhost"], ["127.0.0.1"])
    certificate = x509.load_pem_x509_certificate(pair.certificate.read_bytes())
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert names.get_values_for_type(x509.DNSName) == ["localhost"]
    assert [str(ip) for ip in names.get_values_for_type(x509.IPAddress)] == ["127.0.0.1"]


def test_private_keys_are_readable_only_by_their_owner(tmp_path):
    authority = Authority(tmp_path)
    for key in (authority.pair.key, create_signing_key(tmp_path).key):
        assert key.stat().st_mode & 0o077 == 0
