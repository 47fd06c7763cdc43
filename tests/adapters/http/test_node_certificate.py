"""Tests for replacing the certificate of virtual nodes, and for parsing the requests for it."""

import asyncio
import ssl
import time

import pytest
from cryptography import x509

from mcs.adapters.http.node_certificate import NodeCertificate, parse_requested_address
from mcs.errors import BadSettings
from tests.adapters.http.node_servers import SPDY, UPGRADE, Echo, Node
from tests.support.signing_requests import CLUSTER_CA, build_request, sign


async def fetch_verified_serial(port):
    context = ssl.create_default_context(cadata=CLUSTER_CA.to_certificate_pem().decode())
    _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    serial = writer.get_extra_info("peercert")["serialNumber"]
    writer.close()
    await writer.wait_closed()
    return serial


def renew(node):
    certificate = node.servers.renewable_certificate
    certificate.install(sign(certificate.create_request(), time.time() - 60))


async def test_running_and_later_servers_present_each_new_certificate_and_keep_their_connections():
    async with Node(Echo()) as node:
        reader, writer = await node.ask(UPGRADE + SPDY)
        await reader.readuntil(b"\r\n\r\n")
        with pytest.raises(ssl.SSLCertVerificationError):
            await fetch_verified_serial(node.port)

        renew(node)
        first = await fetch_verified_serial(node.port)
        renew(node)
        second = await fetch_verified_serial(node.port)

        assert first != second
        async with node.servers.serve("mcs-c3", None, "") as port:
            assert await fetch_verified_serial(port) == second
        writer.write(b"open")
        assert await reader.readexactly(4) == b"OPEN"
        writer.close()


async def test_an_unusable_certificate_leaves_the_previous_certificate_in_use():
    async with Node(Echo()) as node:
        renew(node)
        serial = await fetch_verified_serial(node.port)

        for chain in (b"garbage", sign(build_request("127.0.0.1"), time.time())):
            with pytest.raises(BadSettings, match="cannot use the issued certificate"):
                node.servers.renewable_certificate.install(chain)

        assert await fetch_verified_serial(node.port) == serial


@pytest.mark.parametrize("address", ["10.1.0.7", "fd00::7"])
def test_the_request_of_an_agent_yields_its_address(address):
    assert parse_requested_address(NodeCertificate(address).create_request()) == address
    assert parse_requested_address(build_request(address)) == address


OTHER_REQUESTS = {
    "no name": build_request(),
    "a second address": build_request("10.1.0.7", "10.96.0.1"),
    "a DNS name": build_request("10.1.0.7", "kubernetes.default.svc"),
    "a real node": build_request("10.1.0.7", subject="CN=system:node:worker-01,O=system:nodes"),
    "a CA": build_request("10.1.0.7", extensions=[x509.BasicConstraints(ca=True, path_length=0)]),
    "two PEM blocks": build_request("10.1.0.7") + build_request("10.96.0.1"),
    "no PEM": b"garbage",
}


@pytest.mark.parametrize("content", OTHER_REQUESTS)
def test_a_request_with_any_other_content_yields_no_address(content):
    assert parse_requested_address(OTHER_REQUESTS[content]) == ""
