"""mcs on imitations of GKE and k3s."""

import asyncio
import datetime as dt
import ssl

import pytest
from cryptography import x509

from tests.platforms.first_day import MARKS, FirstDay
from tests.platforms.installation import run_installation
from tools.cluster.commands import Options
from tools.polling import eventually

pytestmark = MARKS

SHORT_CERTIFICATES = {"controller-manager": {"cluster-signing-duration": "2m"}}


@pytest.fixture(scope="module")
def clusters():
    with run_installation(
        Options(platform="GKE", flags=SHORT_CERTIFICATES), Options(platform="k3s")
    ) as started:
        yield started


class TestFirstDay(FirstDay):
    pass


async def test_exec_still_works_after_the_certificate_of_the_virtual_node_has_expired(clusters):
    plane = clusters.planes["c1"]
    status = (await plane.api.get("/api/v1/nodes/mcs-kind-c2"))["status"]
    address = (
        status["addresses"][0]["address"],
        status["daemonEndpoints"]["kubeletEndpoint"]["Port"],
    )
    pem = await asyncio.to_thread(ssl.get_server_certificate, address)
    expiry = x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc

    await eventually(lambda: dt.datetime.now(dt.UTC) > expiry, timeout_s=130, interval_s=1)

    # Unlike `kubectl logs`, each exec opens a new connection, whose certificate is verified.
    assert await plane.kubectl("exec", "deployment/remote-c1", "--", "echo", "hi") == "hi\n"
