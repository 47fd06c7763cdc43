"""The self-signed CA and the serving certificate of the webhooks, stored as the data of a Secret.

The CA is rotated in two steps, so that an API server never receives a certificate that it does not
trust yet. First, the new CA is added to the CA bundle. It signs a serving certificate only after
the webhook configurations have had time to publish that bundle.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping, Sequence
from typing import Final

from cryptography import x509

from mcs.adapters.certificates import (
    SERVER_AUTH,
    KeyPair,
    build_subject,
    create_ca,
    encode_certificate_pem,
    get_issue_time,
    is_due_for_renewal,
    is_issued_by,
    issue_certificate,
    list_certificate_hosts,
    load_key_pair,
    to_alternative_name,
)
from mcs.kubernetes.drift import contains
from mcs.kubernetes.kinds import CA, CERTIFICATE, KEY

CA_KEY: Final = "ca.key"
CA_LIFETIME: Final = dt.timedelta(days=3650)
SERVING_LIFETIME: Final = dt.timedelta(days=90)
# API servers need time to receive a new CA through the caBundle of the webhook configurations,
# which are reconciled every minute. A new CA is therefore not used to sign the serving certificate
# until this delay has passed.
CA_PROPAGATION_DELAY: Final = dt.timedelta(minutes=10)
_SUBJECT: Final = build_subject("mcs webhook")


class CertificateAuthority:
    """An issuer of webhook serving certificates for a set of DNS names and IP addresses."""

    def __init__(self, hosts: Sequence[str]) -> None:
        self._hosts = tuple(hosts)

    def renew_if_due(
        self, secret_data: Mapping[str, bytes], now_s: float
    ) -> dict[str, bytes] | None:
        """Return the new data for the certificate Secret, or None if nothing needs to change.

        A certificate is replaced if it is missing, unreadable, issued for other hosts, or past two
        thirds of its lifetime.

        Args:
            secret_data: The current data of the Secret.
            now_s: The current Unix time.
        """
        now = dt.datetime.fromtimestamp(now_s, dt.UTC)
        signer, older_cas = _read_cas(secret_data, now)
        if signer is None or is_due_for_renewal(signer.certificate, now):
            older_cas = [signer.certificate] if signer else []
            signer = create_ca(f"mcs webhook authority {now:%Y-%m-%d %H:%M:%S}", now, CA_LIFETIME)
        ca_bundle = [signer.certificate, *older_cas]
        serving = _read_key_pair(secret_data, CERTIFICATE, KEY)
        if serving is None or not self._should_keep(serving.certificate, ca_bundle, now):
            names = [to_alternative_name(host) for host in self._hosts]
            serving = issue_certificate(
                signer, _SUBJECT, now, SERVING_LIFETIME, usages=[SERVER_AUTH], names=names
            )
        wanted = {
            CA: b"".join(map(encode_certificate_pem, ca_bundle)),
            CA_KEY: signer.to_key_pem(),
            CERTIFICATE: serving.to_certificate_pem(),
            KEY: serving.to_key_pem(),
        }
        return None if contains(secret_data, wanted) else wanted

    def _should_keep(
        self,
        serving: x509.Certificate,
        ca_bundle: Sequence[x509.Certificate],
        now: dt.datetime,
    ) -> bool:
        """Return whether to keep the current serving certificate.

        A valid certificate is kept until it is due for renewal or a newer CA exists. Even then, it
        is kept for as long as API servers may not trust the newer CA yet.
        """
        newest = ca_bundle[0]
        usable = (
            now < serving.not_valid_after_utc
            and list_certificate_hosts(serving) == sorted(self._hosts)
            and any(is_issued_by(serving, ca) for ca in ca_bundle)
        )
        is_propagating = len(ca_bundle) > 1 and now < get_issue_time(newest) + CA_PROPAGATION_DELAY
        return usable and (
            is_propagating
            or (is_issued_by(serving, newest) and not is_due_for_renewal(serving, now))
        )


def _read_cas(
    data: Mapping[str, bytes], now: dt.datetime
) -> tuple[KeyPair | None, list[x509.Certificate]]:
    """Return the newest CA, or None if it is unusable, and the unexpired older CA certificates."""
    newest = _read_key_pair(data, CA, CA_KEY)
    if newest is None:
        return None, []
    older = x509.load_pem_x509_certificates(data[CA])[1:]
    return newest, [ca for ca in older if ca.not_valid_after_utc > now]


def _read_key_pair(data: Mapping[str, bytes], certificate: str, key: str) -> KeyPair | None:
    try:
        return load_key_pair(data[certificate], data[key])
    except (KeyError, ValueError):
        return None
