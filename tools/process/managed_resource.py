"""The base class of test resources that are started and closed by `async with`."""

from abc import ABC, abstractmethod
from types import TracebackType
from typing import Self


class ManagedResource(ABC):
    """An async context manager that calls `start` on entry and `close` on exit.

    `close` is also called if `start` fails.
    """

    @abstractmethod
    async def start(self) -> None:
        """Start the resource and wait until it is ready for use."""

    @abstractmethod
    def close(self) -> None:
        """Release the resource. This must also work after a failed or partial start."""

    async def __aenter__(self) -> Self:
        try:
            await self.start()
        except BaseException:
            self.close()
            raise
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()
