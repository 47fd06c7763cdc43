"""The click parameter types for durations, and for values that become part of Kubernetes objects.

The types for Kubernetes objects reject any value that an API server would reject. Without this
check, `kubectl apply` would fail halfway through the manifests. The schema of the Helm chart uses
the same patterns.
"""

from __future__ import annotations

import ipaddress
import re
from typing import Any, Final

import click

from mcs.durations import parse_duration_ns
from mcs.errors import BadSettings


class DurationOptionType(click.ParamType):  # type: ignore[type-arg]  # not generic in click 8.2
    """An option type for a number of seconds or hours, which also accepts a duration with units.

    Attributes:
        number: The type that checks the range of the number.
        unit: The unit of the converted value and of a number without a unit, such as `seconds`.
    """

    name = "duration"

    def __init__(self, number: click.IntRange | click.FloatRange, unit: str) -> None:
        self.number = number
        self.unit = unit

    def format_minimum(self) -> str:
        """Format the shortest accepted duration, such as `10s`."""
        return f"{self.number.min:g}{self.unit[0]}"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        """Return the duration as a number of `unit`."""
        try:
            amount = float(value)
        except ValueError:
            try:
                amount = parse_duration_ns(value) / parse_duration_ns(f"1 {self.unit}")
            except BadSettings as error:
                self.fail(f"{error}, or a number of {self.unit}.", param, ctx)
        if isinstance(self.number, click.IntRange) and not amount.is_integer():
            self.fail(f"{value!r} is not a whole number of {self.unit}.", param, ctx)
        if self.number.min is not None and amount < self.number.min:
            self.fail(f"{value!r} is less than the minimum of {self.format_minimum()}.", param, ctx)
        number: float = self.number(amount, param, ctx)
        return number


class RegexOptionType(click.ParamType):  # type: ignore[type-arg]  # not generic in click 8.2
    """An option type for text that must match a regular expression.

    Attributes:
        pattern: The regular expression that the whole value must match.
        expected: The end of the error message "… is not", which describes a valid value.
        max_length: The maximum number of characters.
    """

    name = "text"

    def __init__(self, pattern: str, expected: str, max_length: int = 253) -> None:
        self.pattern = pattern
        self.max_length = max_length
        self.expected = expected

    def matches(self, value: str) -> bool:
        """Return whether a value matches the pattern and is not too long."""
        return len(value) <= self.max_length and bool(re.fullmatch(self.pattern, value))

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Return the value unchanged, or fail if it is too long or does not match."""
        if not self.matches(value):
            self.fail(f"{value!r} is not {self.expected}.", param, ctx)
        return value


class _NetworkType(RegexOptionType):
    """An option type for a CIDR range, which also accepts a single IP address."""

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Return the range in canonical CIDR notation, with the host bits cleared."""
        try:
            return str(ipaddress.ip_network(value, strict=False))
        except ValueError:
            self.fail(f"{value!r} is not {self.expected}.", param, ctx)


_NAME: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
NAMESPACE: Final = RegexOptionType(
    f"^{_NAME}$", "a namespace: use lower-case letters, digits and '-', such as ml-prod", 63
)
DOMAIN: Final = RegexOptionType(
    rf"^{_NAME}(\.{_NAME})+$", "a domain: use lower-case letters, such as mcs.example.com", 200
)
SECRET: Final = RegexOptionType(
    rf"^({_NAME}(\.{_NAME})*)?$", "a Secret name: use lower-case letters, digits, '-' and '.'"
)
IMAGE: Final = RegexOptionType(
    r"^([a-zA-Z0-9.-]+(:[0-9]+)?/)?[a-z0-9]+([._/-]+[a-z0-9]+)*"
    r"(:[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,127})?(@[a-z0-9]+:[0-9a-f]{32,128})?$",
    "an image: use NAME:TAG, optionally with a registry, such as registry.example.com/mcs:1",
    512,
)
NETWORK: Final = _NetworkType(
    r"^[0-9a-fA-F.:]+/[0-9]{1,3}$", "a range of IP addresses, such as 10.0.0.0/28"
)
_WORD: Final = "([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)"
LABEL_KEY_PATTERN: Final = rf"({_NAME}(\.{_NAME})*/)?{_WORD}"
LABEL_VALUE_PATTERN: Final = f"{_WORD}?"
LABEL: Final = RegexOptionType(
    f"^{LABEL_KEY_PATTERN}={LABEL_VALUE_PATTERN}$", "a label: use KEY=VALUE, such as price=3", 380
)
SIGNER: Final = RegexOptionType(
    r"^(none|[-a-z0-9.]+/[-a-z0-9.]+)?$", "'none' or a signer, such as example.com/serving"
)
