"""Tests of the Kubernetes client that the tests use."""

import asyncio

import pytest

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

# kube-apiserver closes a connection that has been idle for this long.
IDLE_TIMEOUT_S = 90
CLIENTS = 200
REVIEWS = "/apis/authentication.k8s.io/v1/selfsubjectreviews"


async def test_a_request_succeeds_just_as_the_server_closes_idle_connections(plane):
    clients = [plane.api_for_user("reader") for _ in range(CLIENTS)]

    async def ask_twice(number):
        api = clients[number]
        await asyncio.sleep(number * 0.05)
        await api.create(REVIEWS, {})
        # The second requests are spread over the last 10 ms before the server's timeout.
        await asyncio.sleep(IDLE_TIMEOUT_S - 0.01 * number / CLIENTS)
        review = await api.create(REVIEWS, {})
        return review["status"]["userInfo"]["username"]

    answers = await asyncio.gather(*map(ask_twice, range(CLIENTS)), return_exceptions=True)

    assert answers == ["reader"] * CLIENTS
