"""The agent's view of the switch that `mcs cluster off` and `mcs cluster on` set."""

from __future__ import annotations

import logging
from collections.abc import Callable

from mcs.kubernetes.kinds import Namespace
from mcs.names import Keys

_logger = logging.getLogger(__name__)


class OffSwitch:
    """The state of the switch, which is an annotation on the agent's namespace.

    The state is known once the namespace informer has synced.

    Attributes:
        may_create_delegates: Returns whether a delegate can still appear although mcs is off.
    """

    def __init__(self, namespace: str, keys: Keys) -> None:
        self.may_create_delegates: Callable[[], bool] = lambda: False
        self._namespace = namespace
        self._annotation = keys.switched_off_annotation
        self._since = ""
        self._listeners: list[Callable[[], None]] = []

    @property
    def is_off(self) -> bool:
        """Whether mcs is switched off in this cluster."""
        return bool(self._since)

    def get_confirmation(self) -> str:
        """Return when mcs was switched off, or "" if a delegate could still be created."""
        return self._since if self.is_off and not self.may_create_delegates() else ""

    def subscribe(self, listener: Callable[[], None]) -> None:
        """Call `listener` whenever mcs is switched off or on."""
        self._listeners.append(listener)

    def on_namespace(self, _before: Namespace | None, after: Namespace | None) -> None:
        """Update the state after a namespace has changed."""
        if after is None or after.metadata.name != self._namespace:
            return
        was_off = self.is_off
        self._since = (after.metadata.annotations or {}).get(self._annotation, "")
        if self.is_off != was_off:
            _logger.warning("mcs is switched %s in this cluster", "off" if self.is_off else "on")
            for listener in self._listeners:
                listener()
