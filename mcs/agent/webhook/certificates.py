"""The webhook's TLS certificate, which all replicas of an agent share through a Secret.

The first replica that finds the certificate due for renewal writes a new one. The resourceVersion
precondition lets only one write succeed, and the other replicas read its result. A Secret that
cert-manager maintains is only read.
"""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping
from typing import Final, Protocol

import msgspec

from mcs.errors import AlreadyExists, BadSettings, Conflict, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CA, CERTIFICATE, KEY, SECRETS, Secret
from mcs.ports import Clock, Cluster

# The maximum number of attempts to read or write the certificate Secret. Several agent replicas can
# write the Secret at the same time. A replica whose write fails with a conflict has to try again.
_ATTEMPTS: Final = 5


class ServingCertificate(msgspec.Struct, frozen=True, kw_only=True):
    """A TLS certificate, its key, and the CA bundle that API servers must trust, all as PEM."""

    certificate: bytes
    key: bytes
    ca_bundle: bytes


class CertificateIssuer(Protocol):
    """A certificate authority that creates and renews the content of the certificate Secret."""

    def renew_if_due(self, data: Mapping[str, bytes], now_s: float) -> dict[str, bytes] | None:
        """Return the new data for the Secret, or None if nothing is due for renewal."""


class CertificateSecret:
    """The Secret that stores the webhook's certificate. Without an `issuer`, it is read-only."""

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        issuer: CertificateIssuer | None,
        *,
        namespace: str,
        name: str,
    ) -> None:
        self._cluster = cluster
        self._clock = clock
        self._issuer = issuer
        self._namespace = namespace
        self._name = name

    async def load_or_renew(self) -> ServingCertificate:
        """Return the certificate to serve, after renewing it if it is due.

        Raises:
            BadSettings: The Secret is missing or incomplete, and there is no issuer to fill it.
            ClusterError: The Secret cannot be read or written.
        """
        for _ in range(_ATTEMPTS):
            secret = await self._read()
            data = _decode_data(secret)
            renewed = self._issuer.renew_if_due(data, self._clock.now()) if self._issuer else None
            if renewed is None:
                return self._to_certificate(data)
            try:
                await self._write(secret, renewed)
            except (AlreadyExists, Conflict, NotFound):
                # Another replica changed the Secret first, so read it again.
                continue
            return self._to_certificate(renewed)
        raise Conflict(
            f"cannot update Secret {self._namespace}/{self._name}: "
            f"all {_ATTEMPTS} attempts conflicted with another writer",
            code=409,
        )

    async def _read(self) -> Secret | None:
        try:
            return await self._cluster.get(SECRETS, self._name, namespace=self._namespace)
        except NotFound:
            return None

    async def _write(self, secret: Secret | None, data: Mapping[str, bytes]) -> None:
        encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
        if secret is None:
            manifest: Json = {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": self._name, "namespace": self._namespace},
                "type": "kubernetes.io/tls",
                "data": encoded,
            }
            await self._cluster.create(SECRETS, manifest, namespace=self._namespace)
            return
        version: Json = {"resourceVersion": secret.metadata.resource_version}
        await self._cluster.patch(
            SECRETS,
            self._name,
            {"metadata": version, "data": encoded},
            namespace=self._namespace,
        )

    def _to_certificate(self, data: Mapping[str, bytes]) -> ServingCertificate:
        missing = [key for key in (CERTIFICATE, KEY, CA) if not data.get(key)]
        if missing:
            raise BadSettings(
                f"Secret {self._namespace}/{self._name} has no {', '.join(missing)}: create it "
                f"with a cert-manager Certificate, or let the agent issue its own certificate"
            )
        return ServingCertificate(certificate=data[CERTIFICATE], key=data[KEY], ca_bundle=data[CA])


def _decode_data(secret: Secret | None) -> dict[str, bytes]:
    """Return the decoded data of the Secret, skipping values that are not valid base64."""
    decoded: dict[str, bytes] = {}
    for key, value in ((secret.data if secret else None) or {}).items():
        try:
            decoded[key] = base64.b64decode(value, validate=True)
        except binascii.Error:
            continue
    return decoded
