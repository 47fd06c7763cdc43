import base64

import pytest

from mcs.agent.webhook.certificates import CertificateSecret, ServingCertificate
from mcs.errors import BadSettings, Conflict
from mcs.kubernetes.kinds import SECRETS
from mcs.testing.api_server.cluster import MemoryCluster


class StillClock:
    def now(self):
        return 1_800_000_000.0

    def monotonic(self):
        return 0.0

    async def sleep(self, seconds):
        raise AssertionError("nothing here waits")


class Stamp:
    """Issues numbered certificates; none is due for renewal after a write."""

    def __init__(self, prefix="own"):
        self.made = 0
        self.prefix = prefix

    def renew_if_due(self, data, now_s):
        if data.get("tls.crt"):
            return None
        self.made += 1
        text = f"{self.prefix}-{self.made}".encode()
        return {"tls.crt": text, "tls.key": b"k", "ca.crt": b"c", "ca.key": b"ck"}


def cluster():
    return MemoryCluster("c1", StillClock())


def certificates(at, issuer):
    return CertificateSecret(at, StillClock(), issuer, namespace="default", name="webhook")


async def test_the_first_agent_replica_creates_the_webhook_secret_and_the_next_replica_reuses_it():
    at = cluster()

    first = await certificates(at, Stamp("a")).load_or_renew()
    second = await certificates(at, Stamp("b")).load_or_renew()

    assert first == second == ServingCertificate(certificate=b"a-1", key=b"k", ca_bundle=b"c")
    secret = await at.get(SECRETS, "webhook", namespace="default")
    assert secret.type == "kubernetes.io/tls"


async def test_if_two_replicas_create_the_webhook_secret_at_once_both_use_the_same_secret():
    at = cluster()

    async def overtake(request):
        if request.verb == "create" and at.before:
            at.before = None
            await certificates(at, Stamp("winner")).load_or_renew()

    at.before = overtake

    assert (await certificates(at, Stamp("loser")).load_or_renew()).certificate == b"winner-1"


async def test_two_replicas_that_renew_the_webhook_certificate_at_once_use_the_same_certificate():
    at = cluster()
    empty = {"metadata": {"name": "webhook"}, "data": {}}
    await at.create(SECRETS, empty, namespace="default")

    async def overtake(request):
        if request.verb == "patch" and at.before:
            at.before = None
            await certificates(at, Stamp("winner")).load_or_renew()

    at.before = overtake

    assert (await certificates(at, Stamp("loser")).load_or_renew()).certificate == b"winner-1"


async def test_repeated_conflicts_on_the_secret_raise_an_error():
    at = cluster()

    async def refuse(request):
        if request.verb == "create":
            raise Conflict("again", code=409)

    at.before = refuse

    with pytest.raises(Conflict):
        await certificates(at, Stamp()).load_or_renew()


async def test_an_agent_that_does_not_issue_certificates_only_reads_the_webhook_secret():
    at = cluster()
    data = {"tls.crt": b"crt", "tls.key": b"key", "ca.crt": b"ca"}
    encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
    manifest = {"metadata": {"name": "webhook"}, "data": encoded}
    await at.create(SECRETS, manifest, namespace="default")

    found = await certificates(at, None).load_or_renew()

    assert found == ServingCertificate(certificate=b"crt", key=b"key", ca_bundle=b"ca")


@pytest.mark.parametrize("data", [None, {}, {"tls.crt": "!!", "tls.key": "aw==", "ca.crt": "Yw=="}])
async def test_an_agent_that_does_not_issue_certificates_fails_on_an_incomplete_webhook_secret(
    data,
):
    at = cluster()
    if data is not None:
        manifest = {"metadata": {"name": "webhook"}, "data": data}
        await at.create(SECRETS, manifest, namespace="default")

    with pytest.raises(BadSettings, match="default/webhook"):
        await certificates(at, None).load_or_renew()
