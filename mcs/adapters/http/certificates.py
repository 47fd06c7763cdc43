"""The agent's own certificate authority and serving certificate, kept as a Secret's data.

The authority is replaced in two steps, so that no API server meets a certificate that it does not
trust yet. First the new authority is added to the CA bundle. The serving certificate is issued by
it only after the registration had time to publish that bundle.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping, Sequence
from typing import Final

from cryptography import x509

from mcs.adapters.certificates import (
    SERVER,
    KeyPair,
    common_name,
    encode_certificate_pem,
    get_issue_time,
    host_name,
    is_due_for_renewal,
    issue,
    issued_by,
    list_hosts,
    load_key_pair,
    new_authority,
)
from mcs.kubernetes.kinds import CA, CERTIFICATE, KEY

CA_KEY: Final = "ca.key"
AUTHORITY_LIFE: Final = dt.timedelta(days=3650)
SERVING_LIFE: Final = dt.timedelta(days=90)
SETTLING: Final = dt.timedelta(minutes=10)  # registrations are checked every minute
_SUBJECT: Final = common_name("mcs webhook")


class CertificateAuthority:
    """Issues certificates for a webhook with these ``hosts`` (DNS names and IP addresses)."""

    def __init__(self, hosts: Sequence[str]) -> None:
        self._hosts = tuple(hosts)

    def renewed(self, data: Mapping[str, bytes], now_s: float) -> dict[str, bytes] | None:
        """The Secret's new data at ``now_s`` (Unix); None if nothing has to change.

        A certificate is replaced if it is missing, unreadable, due (after two thirds of its
        lifetime) or issued for other hosts.
        """
        now = dt.datetime.fromtimestamp(now_s, dt.UTC)
        signer, others = _authorities(data, now)
        if signer is None or is_due_for_renewal(signer.certificate, now):
            others = [signer.certificate] if signer else []
            signer = new_authority(
                f"mcs webhook authority {now:%Y-%m-%d %H:%M:%S}", now, AUTHORITY_LIFE
            )
        authorities = [signer.certificate, *others]
        serving = _read(data, CERTIFICATE, KEY)
        if serving is None or not self._stays(serving.certificate, authorities, now):
            names = [host_name(host) for host in self._hosts]
            serving = issue(signer, _SUBJECT, now, SERVING_LIFE, usages=[SERVER], names=names)
        wanted = {
            CA: b"".join(map(encode_certificate_pem, authorities)),
            CA_KEY: signer.key_pem(),
            CERTIFICATE: serving.certificate_pem(),
            KEY: serving.key_pem(),
        }
        return None if wanted == dict(data) else wanted

    def _stays(
        self,
        serving: x509.Certificate,
        authorities: Sequence[x509.Certificate],
        now: dt.datetime,
    ) -> bool:
        """Whether to keep the serving certificate: it is valid, and not due, or a new one would
        come from an authority that API servers may not trust yet.
        """
        newest = authorities[0]
        usable = (
            now < serving.not_valid_after_utc
            and list_hosts(serving) == sorted(self._hosts)
            and any(issued_by(serving, authority) for authority in authorities)
        )
        settling = len(authorities) > 1 and now < get_issue_time(newest) + SETTLING
        return usable and (
            settling or (issued_by(serving, newest) and not is_due_for_renewal(serving, now))
        )


def _authorities(
    data: Mapping[str, bytes], now: dt.datetime
) -> tuple[KeyPair | None, list[x509.Certificate]]:
    """The newest authority, None if it is unusable; and older ones that are still valid."""
    newest = _read(data, CA, CA_KEY)
    if newest is None:
        return None, []
    older = x509.load_pem_x509_certificates(data[CA])[1:]
    return newest, [each for each in older if each.not_valid_after_utc > now]


def _read(data: Mapping[str, bytes], certificate: str, key: str) -> KeyPair | None:
    try:
        return load_key_pair(data[certificate], data[key])
    except (KeyError, ValueError):
        return None
