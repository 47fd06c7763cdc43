"""The base class of everything that a plan schedules."""

import msgspec


class Item(msgspec.Struct, frozen=True, kw_only=True, tag=str.lower):
    """Base class of the workload operations and faults of a plan, which start at time `at_s`."""

    at_s: float

    def __str__(self) -> str:
        fields = msgspec.structs.asdict(self)
        at_s = fields.pop("at_s")
        details = " ".join(f"{name}={value}" for name, value in fields.items() if value != "")
        return f"{at_s:7.2f} s  {type(self).__name__} {details}"
