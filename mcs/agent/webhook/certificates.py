"""The webhook's certificate, in a Secret that all replicas of an agent share.

The replica that first finds it due for renewal writes the next one; the resourceVersion lets only
one of them succeed, and the others read what it wrote. A Secret that cert-manager keeps is only
read.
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

_ATTEMPTS: Final = 5  # a replica needs a second one after losing a race


class ServingCertificate(msgspec.Struct, frozen=True, kw_only=True):
    """Certificate and key to serve with, and the authorities that API servers must trust (PEM)."""

    certificate: bytes
    key: bytes
    ca_bundle: bytes


class Issuer(Protocol):
    """Makes and renews the Secret's data."""

    def renewed(self, data: Mapping[str, bytes], now_s: float) -> dict[str, bytes] | None:
        """The new data; None if nothing is due."""


class CertificateSecret:
    """The Secret ``namespace/name``; without an ``issuer`` it is only read."""

    def __init__(
        self, cluster: Cluster, clock: Clock, issuer: Issuer | None, *, namespace: str, name: str
    ) -> None:
        self._cluster = cluster
        self._clock = clock
        self._issuer = issuer
        self._namespace = namespace
        self._name = name

    async def current(self) -> ServingCertificate:
        """The certificate to serve with now; renews it if it is due.

        Raises:
            BadSettings: there is no issuer, and the Secret is missing or incomplete.
            ClusterError: the API server refused to read or write it.
        """
        for _ in range(_ATTEMPTS):
            secret = await self._read()
            data = _decoded(secret)
            wanted = self._issuer.renewed(data, self._clock.now()) if self._issuer else None
            if wanted is None:
                return self._certificate(data)
            try:
                await self._write(secret, wanted)
            except (AlreadyExists, Conflict, NotFound):
                continue
            return self._certificate(wanted)
        raise Conflict(
            f"Secret {self._namespace}/{self._name}: others changed it during {_ATTEMPTS} attempts",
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

    def _certificate(self, data: Mapping[str, bytes]) -> ServingCertificate:
        missing = [key for key in (CERTIFICATE, KEY, CA) if not data.get(key)]
        if missing:
            raise BadSettings(
                f"Secret {self._namespace}/{self._name} has no {', '.join(missing)}: create it "
                f"(cert-manager's Certificate does), or let the agent make its own certificate"
            )
        return ServingCertificate(certificate=data[CERTIFICATE], key=data[KEY], ca_bundle=data[CA])


def _decoded(secret: Secret | None) -> dict[str, bytes]:
    """The Secret's data, without values that are not base64."""
    found: dict[str, bytes] = {}
    for key, value in ((secret.data if secret else None) or {}).items():
        try:
            found[key] = base64.b64decode(value, validate=True)
        except binascii.Error:
            continue
    return found
