"""Short forms of amounts, accelerator names and ages, for the cells of tables."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

from mcs.quantities import CPU, is_whole_gpu
from mcs.text.amounts import format_amount

_MINUTE_S: Final = 60
_HOUR_S: Final = 60 * _MINUTE_S
_DAY_S: Final = 24 * _HOUR_S
_YEAR_S: Final = 365 * _DAY_S
_UNIT_S: Final = {"s": 1, "m": _MINUTE_S, "h": _HOUR_S, "d": _DAY_S, "y": _YEAR_S}
# Each pair holds an upper limit and the units in which kubectl prints an age below that limit
# (`HumanDuration` in k8s.io/apimachinery/pkg/util/duration).
_AGE_UNITS: Final = (
    (2 * _MINUTE_S, "s"),
    (10 * _MINUTE_S, "ms"),
    (3 * _HOUR_S, "m"),
    (8 * _HOUR_S, "hm"),
    (2 * _DAY_S, "h"),
    (8 * _DAY_S, "dh"),
    (2 * _YEAR_S, "d"),
    (8 * _YEAR_S, "yd"),
)


def format_rounded_amount(resource: str, amount: int) -> str:
    """Format an amount so that it is easy to read, such as `380m`, `2.82`, `190` or `960Gi`.

    CPU is rounded down, so that a node with 15.99 free cores does not appear to have 16.
    """
    if resource != CPU or amount < 1000:
        return format_amount(resource, amount)
    cores, millicores = divmod(amount, 1000)
    decimals = f"{millicores:03}"[: max(0, 3 - len(str(cores)))].rstrip("0")
    return f"{cores}.{decimals}" if decimals else str(cores)


def format_free_of_total(resource: str, free: Mapping[str, int], total: Mapping[str, int]) -> str:
    """Format the free and the total amount of a resource, such as `190/256`."""
    return "/".join(
        format_rounded_amount(resource, each.get(resource, 0)) for each in (free, total)
    )


def shorten_resource_names(resources: Iterable[str]) -> dict[str, str]:
    """Return a short name for each resource, such as `gpu` for `nvidia.com/gpu`.

    Resources keep their vendor if they would otherwise have the same name.
    """
    names = {resource: resource.rpartition("/")[2] for resource in resources}
    counts = Counter(names.values())
    return {resource: name if counts[name] == 1 else resource for resource, name in names.items()}


def matches_resource_name(word: str, resource: str) -> bool:
    """Return whether the user's input, such as `gpu`, matches a resource, such as `nvidia.com/gpu`.

    The input `word` is a full resource name, or a name without the vendor such as `tpu`. The input
    `gpu` matches the whole GPUs of any vendor, but not fractions of a GPU. Case and a plural `s`
    are ignored.
    """
    words = {word.lower(), word.lower().removesuffix("s")}
    if "gpu" in words and is_whole_gpu(resource):
        return True
    return not words.isdisjoint({resource.lower(), resource.lower().rpartition("/")[2]})


def format_age(seconds: int) -> str:
    """Format an age like the AGE column of kubectl, such as `45s`, `5m30s`, `58m` or `2d3h`."""
    remaining = max(0, seconds)
    units = next((units for limit_s, units in _AGE_UNITS if remaining < limit_s), "y")
    text = ""
    for unit in units:
        count, remaining = divmod(remaining, _UNIT_S[unit])
        if count or not text:
            text += f"{count}{unit}"
    return text
