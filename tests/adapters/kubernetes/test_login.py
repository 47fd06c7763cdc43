"""Tests that tokens are renewed in the background, without blocking requests."""

import asyncio
import time
from contextlib import asynccontextmanager

import pytest

from mcs.adapters.kubernetes.configuration import open_api_server_client
from mcs.errors import BadSettings
from tests.adapters.kubernetes.kubeconfigs import a_minute_later, written


class Issuer:
    """A fake token issuer that renews a token, or raises `error`, once `released` is set."""

    def __init__(self, client, error=None):
        self.asked, self.released, self.error = 0, asyncio.Event(), error
        self.login = client.configuration.refresh_api_key_hook.__self__
        self.login._load_authentication = self._renew

    async def _renew(self):
        self.asked += 1
        await self.released.wait()
        if self.error:
            raise self.error
        self.login.token, self.login._expires_s = "new", time.time() + 3600


@asynccontextmanager
async def ending(folder, left_s, error=None):
    """Yield a client whose token expires in `left_s` and is due for a check, and its issuer."""
    async with await open_api_server_client(written(folder, {"token": "old"}), None) as client:
        issuer = Issuer(client, error)
        issuer.login._expires_s = time.time() + left_s
        a_minute_later(client)
        yield client, issuer


async def used(client):
    return dict(await client.get_auth_headers())["Authorization"]


async def test_a_slow_oidc_issuer_does_not_delay_requests_while_the_token_is_valid(tmp_path):
    async with ending(tmp_path, 60) as (client, issuer):
        assert [await used(client) for _ in range(3)] == ["Bearer old"] * 3
        issuer.released.set()
        await issuer.login._renewal

        assert (await used(client), issuer.asked) == ("new", 1)


async def test_cancelling_a_request_does_not_cancel_the_token_renewal(tmp_path):
    async with ending(tmp_path, -1) as (client, issuer):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(used(client), 0.01)
        issuer.released.set()

        assert (await used(client), issuer.asked) == ("new", 1)


async def test_the_old_token_stays_in_use_if_the_renewal_fails(tmp_path, caplog):
    async with ending(tmp_path, -1, BadSettings("log in again")) as (client, issuer):
        issuer.released.set()
        assert await used(client) == "Bearer old"

    assert "cannot renew the token for the API server: log in again" in caplog.text
