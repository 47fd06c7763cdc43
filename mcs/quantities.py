"""Parsing and formatting of Kubernetes resource quantities as integers.

CPU is counted in millicores. Every other resource is counted in its own unit, such as bytes,
devices or pods. Fractions are rounded up, as `MilliValue` and `Value` of `resource.Quantity` do
(k8s.io/apimachinery/pkg/api/resource).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from mcs.errors import BadQuantity

Resources = dict[str, int]
"""Amounts by resource name. `cpu` is in millicores, and all other resources are in whole units."""

MAX_AMOUNT: Final = 2**63 - 1
"""The largest amount. Kubernetes caps every quantity at this value (k8s.io/apimachinery)."""

CPU: Final = "cpu"
MEMORY: Final = "memory"
PODS: Final = "pods"
EPHEMERAL_STORAGE: Final = "ephemeral-storage"

_QUANTITY = re.compile(r"([+-]?)(\d+(?:\.\d*)?|\.\d+)(?:([eE][+-]?\d+)|([numkMGTPE]i?|Ki))?\Z")
_SCALE_10: Final = {"n": -9, "u": -6, "m": -3, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_SCALE_2: Final = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}
_MAX_EXPONENT: Final = 30
_WHOLE_GPU: Final = re.compile(
    # Device plugins use VENDOR/gpu, but Koordinator's resource of that name is a percentage.
    r"(?!koordinator\.sh/|kubernetes\.io/)[^/]+/gpu"
    # Intel's device plugin names its resources after the kernel drivers.
    r"|gpu\.intel\.com/(?:i915|xe)"
    # DRA drivers name their default DeviceClass gpu.VENDOR, such as gpu.nvidia.com.
    r"|deviceclass\.resource\.kubernetes\.io/gpu\.[^.]+\.[^.]+"
)


@lru_cache(maxsize=4096)
def parse(resource: str, text: str) -> int:
    """Parse a Kubernetes quantity of `resource` into an integer amount, rounded up.

    Raises:
        BadQuantity: `text` is not a valid quantity, or its exponent is out of range.
    """
    match = _QUANTITY.match(text)
    if match is None:
        raise BadQuantity(f"{text!r} is not a valid quantity of {resource}")
    sign, digits, exponent, suffix = match.groups()
    integer_part, _, fraction = digits.partition(".")
    numerator, power_of_10 = int(integer_part + fraction or "0"), -len(fraction)
    power_of_2 = 0
    if exponent:
        power_of_10 += int(exponent[1:])
    elif suffix in _SCALE_10:
        power_of_10 += _SCALE_10[suffix]
    elif suffix in _SCALE_2:
        power_of_2 = _SCALE_2[suffix]
    elif suffix:
        raise BadQuantity(f"{text!r} is not a valid quantity of {resource}")
    if abs(power_of_10) > _MAX_EXPONENT + len(digits):
        raise BadQuantity(f"{text!r} is out of range for {resource}")
    if resource == CPU:
        power_of_10 += 3
    numerator <<= power_of_2
    # Negating twice turns floor division into ceiling division, without any float rounding.
    amount: int = (
        numerator * 10**power_of_10 if power_of_10 >= 0 else -(-numerator // 10**-power_of_10)
    )
    return -amount if sign == "-" else amount


def parse_all(amounts: Mapping[str, str]) -> Resources:
    """Parse a Kubernetes resource list into integer amounts, sorted by resource name."""
    return clamp_amounts({name: parse(name, text) for name, text in amounts.items()})


def clamp_amounts(amounts: Mapping[str, int]) -> Resources:
    """Clamp amounts to the range from 0 to `MAX_AMOUNT`, and sort them by resource name.

    Events can only store amounts in this range. Users may request any number, and sums may exceed
    the limit.
    """
    return {name: min(max(0, amounts[name]), MAX_AMOUNT) for name in sorted(amounts)}


def interned(amounts: Mapping[str, int]) -> Resources:
    """Return a shared dictionary that is equal to `amounts`, to save memory.

    Callers must not modify the result.
    """
    return _intern(tuple(amounts.items()))


def add(left: Mapping[str, int], right: Mapping[str, int]) -> Resources:
    """Add two sets of amounts, resource by resource."""
    total = dict(left)
    for name, amount in right.items():
        total[name] = total.get(name, 0) + amount
    return total


def is_whole_gpu(resource: str) -> bool:
    """Return whether one unit of a resource is one whole GPU."""
    return _WHOLE_GPU.fullmatch(resource) is not None


def gpus(amounts: Mapping[str, int]) -> int:
    """Return the number of whole GPUs in the requests of pods.

    Slices, shares and memory of GPUs do not count, and neither do other accelerators. Do not pass
    the capacity of a node, which can list one DRA device under several resource names.
    """
    return sum(amount for name, amount in amounts.items() if is_whole_gpu(name))


def sum_amounts(parts: Iterable[Mapping[str, int]]) -> Resources:
    """Return the sum of each resource across all `parts`."""
    total: Resources = {}
    for part in parts:
        for name, amount in part.items():
            total[name] = total.get(name, 0) + amount
    return total


def maximum(parts: Iterable[Mapping[str, int]]) -> Resources:
    """Return the largest amount of each resource across all `parts`."""
    total: Resources = {}
    for part in parts:
        for name, amount in part.items():
            if amount > total.get(name, 0):
                total[name] = amount
    return total


def render(resource: str, amount: int) -> str:
    """Format an amount as a Kubernetes quantity, such as `940m`, `15Gi` or `3`."""
    if resource == CPU:
        return str(amount // 1000) if amount % 1000 == 0 else f"{amount}m"
    if resource in {MEMORY, EPHEMERAL_STORAGE} or resource.startswith("hugepages-"):
        for suffix, bits in reversed(_SCALE_2.items()):
            if amount and amount % (1 << bits) == 0:
                return f"{amount >> bits}{suffix}"
    return str(amount)


@lru_cache(maxsize=4096)
def _intern(amounts: tuple[tuple[str, int], ...]) -> Resources:
    return dict(amounts)


# Earlier releases used this name, which must stay importable.
bounded = clamp_amounts
