"""A wrapper that intercepts calls to an `mcs.ports` interface, to count, delay or fail them."""

from __future__ import annotations

import inspect
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, NamedTuple


class Call(NamedTuple):
    """An intercepted method call, which is executed by awaiting `proceed()`."""

    method: str
    arguments: tuple[Any, ...]
    options: dict[str, Any]
    proceed: Callable[[], Coroutine[Any, Any, Any]]


class CallInterceptor(ABC):
    """A base class for wrappers that pass each async method call on an object to `intercept`.

    All other attributes come from the wrapped port, unless a subclass defines them. Type checkers
    cannot see that a subclass implements the port's protocol, so `cast` it where it is created.
    """

    def __init__(self, port: object) -> None:
        self._port = port

    @abstractmethod
    async def intercept(self, call: Call) -> Any:
        """Handle a call, usually by awaiting `call.proceed()`, and return the caller's result."""

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._port, name)
        if not inspect.iscoroutinefunction(method):
            return method

        async def intercepted(*arguments: Any, **options: Any) -> Any:
            proceed = partial(method, *arguments, **options)
            return await self.intercept(Call(name, arguments, options, proceed))

        return intercepted


# Earlier releases used this name, which must stay importable.
Intercepted = CallInterceptor
