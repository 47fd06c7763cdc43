"""A wrapped port passes all calls of its coroutine methods to one function."""

from contextlib import asynccontextmanager

import pytest

from mcs.testing.interception import CallInterceptor


class Port:
    name = "p"

    async def get(self, key, *, default=""):
        return f"{key}{default}"

    @asynccontextmanager
    async def watch(self):
        yield "events"


class Refusing(CallInterceptor):
    async def intercept(self, call):
        if call.arguments == ("secret",):
            raise PermissionError(call.method)
        return f"{call.options} {await call.proceed()}"


async def test_an_interceptor_can_forward_change_or_reject_a_call():
    port = Refusing(Port())

    assert await port.get("a", default="b") == "{'default': 'b'} ab"
    with pytest.raises(PermissionError, match="get"):
        await port.get("secret")


async def test_an_interceptor_passes_through_attributes_that_are_not_async_methods():
    port = Refusing(Port())

    assert port.name == "p"
    async with port.watch() as events:
        assert events == "events"
