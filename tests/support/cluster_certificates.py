"""Credentials folders whose clusters have current certificates, or those of released versions."""

import datetime as dt

from mcs.adapters import certificates
from mcs.adapters.nats.credentials_folder import CERTIFICATE_LIFETIME, CredentialsFolder
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import list_initial_members


def create_folder(path, *, client_only=(), age_days=0, **options):
    """Create a folder for c1 to c3, with the certificates of 202b983 for `client_only`."""
    folder, now = CredentialsFolder(path), dt.datetime.now(dt.UTC) - dt.timedelta(age_days)
    folder.update(now, add=list_initial_members(["c1", "c2", "c3"]), **options)
    ca = certificates.load_key_pair((path / "ca.crt").read_bytes(), (path / "ca.key").read_bytes())
    for name in client_only:
        current = folder.list_members()[NatsMember(NatsRole.CLUSTER, name)]
        pair = certificates.issue_certificate(
            *(ca, current.subject, now, CERTIFICATE_LIFETIME),
            usages=[certificates.CLIENT_AUTH],
            names=list(certificates.get_alternative_names(current)),
        )
        (path / "clusters" / name / "tls.crt").write_bytes(pair.to_certificate_pem())
        (path / "clusters" / name / "tls.key").write_bytes(pair.to_key_pem())
    return folder
