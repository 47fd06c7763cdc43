"""Fixtures for the security tests, each of which is named after the guarantee that it checks.

The Kubernetes tests log in to real API servers, either with an agent's stolen token or as a user
who may create pods in one namespace.
"""

import asyncio

import pytest

from tests.control_planes import conftest as control_planes
from tests.control_planes.pods import path, plain
from tools.cluster.api import ApiError

federation, namespace = control_planes.federation, control_planes.namespace

# This namespace has not opted in to mcs.
CLOSED = "theirs"


@pytest.fixture(scope="package")
def closed(federation):
    """Return the name of a namespace that has not opted in, with a pod `victim` in c1 and c2."""

    async def start():
        for plane in federation.planes.values():
            await plane.kubectl("create", "namespace", CLOSED)
            account = f"/api/v1/namespaces/{CLOSED}/serviceaccounts/default"
            await plane.api.wait(account, lambda _: True)
            await plane.apply([plain("victim", CLOSED)])
            await plane.api.wait_pod("victim", "Running", namespace=CLOSED)

    asyncio.run(start())
    return CLOSED


async def user_of(plane, namespace, role="admin"):
    """Return a client that has the given role in one namespace only."""
    await plane.kubectl("create", "serviceaccount", "mallory", "-n", namespace)
    bound = (f"--clusterrole={role}", f"--serviceaccount={namespace}:mallory", "-n", namespace)
    await plane.kubectl("create", "rolebinding", "mallory", *bound)
    api = await plane.api_for(f"{namespace}/mallory")
    await api.wait(path(namespace), lambda _: True)
    return api


async def refused(request, match=None):
    """Assert that the API server refuses the request, and return its message."""
    with pytest.raises(ApiError, match=match) as caught:
        await request
    assert caught.value.status == 403, caught.value
    return str(caught.value)
