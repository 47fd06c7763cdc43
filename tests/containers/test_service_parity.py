"""Generated Services look the same from a local pod and from a remote pod.

The soak tests in test_service_clients and test_service_policies add more clients and policies.
"""

import pytest

from tests.containers.service_parity import compare_services, generate_services, run_clusters

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "coredns")]


@pytest.fixture(scope="module")
def federation():
    with run_clusters() as started:
        yield started


async def test_generated_services_look_the_same_and_use_no_quota_of_the_tenant(federation):
    await compare_services(federation, generate_services(seed=1, count=16))

    services = await federation.planes["c2"].api.items("/api/v1/services")
    tenants = [each for each in services if each["metadata"]["namespace"] in ("default", "data")]
    # Only the API server's Service lacks a selector. The others are decoys and copies.
    assert [each["metadata"]["name"] for each in tenants if "selector" not in each["spec"]] == [
        "kubernetes"
    ]
