"""A wrapped port passes all calls of its coroutine methods to one function."""

from contextlib import asynccontextmanager

import pytest

from mcs.testing.interception import Intercepted


class Port:
    name = "p"

    async def get(self, key, *, default=""):
        return f"{key}{default}"

    @asynccontextmanager
    async def watch(self):
        yield "events"


class Refusing(Intercepted):
    async def intercept(self, call):
        if call.arguments == ("secret",):
            raise PermissionError(call.method)
        return f"{call.options} {await call.proceed()}"


async def test_calls_can_be_forwarded_changed_or_rejected():
    port = Refusing(Port())

    assert await port.get("a", default="b") == "{'default': 'b'} ab"
    with pytest.raises(PermissionError, match="get"):
        await port.get("secret")


async def test_attributes_that_are_not_coroutine_methods_are_not_intercepted():
    port = Refusing(Port())

    assert port.name == "p"
    async with port.watch() as events:
        assert events == "events"
