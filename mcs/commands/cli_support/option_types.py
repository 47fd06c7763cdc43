"""Types of options whose text becomes part of Kubernetes objects.

What an API server would refuse is refused at once: otherwise `kubectl apply` stops half-way. The
schema of the Helm chart has the same patterns.
"""

from __future__ import annotations

import ipaddress
import re
from typing import Final

import click


class Text(click.ParamType):  # type: ignore[type-arg]  # click 8.2 takes none
    """Text that matches a pattern; ``longest``: in characters."""

    name = "text"

    def __init__(self, pattern: str, expected: str, longest: int = 253) -> None:
        self.pattern = pattern
        self.longest = longest
        self.expected = expected

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """``value``, if it matches."""
        if len(value) > self.longest or not re.fullmatch(self.pattern, value):
            self.fail(f"{value!r} is not {self.expected}.", param, ctx)
        return value


class _Network(Text):
    """A network as Kubernetes writes it; one address is a network, too."""

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """``value`` without bits beyond the prefix."""
        try:
            return str(ipaddress.ip_network(value, strict=False))
        except ValueError:
            self.fail(f"{value!r} is not {self.expected}.", param, ctx)


_NAME: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
NAMESPACE: Final = Text(
    f"^{_NAME}$", "a namespace: use lower-case letters, digits and '-', such as ml-prod", 63
)
DOMAIN: Final = Text(
    rf"^{_NAME}(\.{_NAME})+$", "a domain: use lower-case letters, such as mcs.example.com", 200
)
SECRET: Final = Text(
    rf"^({_NAME}(\.{_NAME})*)?$", "a Secret's name: use lower-case letters, digits, '-' and '.'"
)
IMAGE: Final = Text(
    r"^([a-zA-Z0-9.-]+(:[0-9]+)?/)?[a-z0-9]+([._/-]+[a-z0-9]+)*"
    r"(:[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,127})?(@[a-z0-9]+:[0-9a-f]{32,128})?$",
    "an image: use NAME:TAG, or with a registry, such as registry.example.com/mcs:1",
    512,
)
NETWORK: Final = _Network(
    r"^[0-9a-fA-F.:]+/[0-9]{1,3}$", "a range of IP addresses, such as 10.0.0.0/28"
)
_WORD: Final = "([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)"
LABEL: Final = Text(
    rf"^({_NAME}(\.{_NAME})*/)?{_WORD}={_WORD}?$", "a label: use KEY=VALUE, such as price=3", 380
)
