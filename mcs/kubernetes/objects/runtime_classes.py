"""RuntimeClasses, which add a node selector, tolerations and overhead to their pods.

Classes with the same name can select different nodes in each cluster. Each target therefore reports
its classes, and a pod leaves the node selector of the source's class behind when it runs remotely.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, cast

import msgspec

from mcs.errors import BadQuantity
from mcs.events.constraints import Toleration
from mcs.events.object_values import ReportedRuntimeClass
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import RuntimeClass
from mcs.quantities import Resources, parse_all

MAX_RUNTIME_CLASS_BYTES: Final = 8 * 1024
"""The size limit for a class in the log. The scheduler ignores the settings of a larger class."""

_PLATFORM_LABELS: Final = frozenset({"kubernetes.io/os", "kubernetes.io/arch"})
"""The node labels that a pod's images depend on, and that mean the same in every cluster."""

_encoder: Final = msgspec.json.Encoder(order="deterministic")


def encode_runtime_class(item: RuntimeClass) -> str:
    """Return the value that reports a RuntimeClass, which is empty if the class adds nothing."""
    try:
        overhead = parse_overhead(item.overhead.pod_fixed or {})
    except BadQuantity:
        overhead = {}
    tolerations = msgspec.to_builtins(item.scheduling.tolerations or ())
    reported = ReportedRuntimeClass(
        selector=item.scheduling.node_selector or {},
        tolerations=msgspec.convert(tolerations, tuple[Toleration, ...]),
        overhead=overhead,
    )
    text = _encoder.encode(reported)
    is_reported = reported != ReportedRuntimeClass() and len(text) <= MAX_RUNTIME_CLASS_BYTES
    return text.decode() if is_reported else ""


def parse_overhead(quantities: Mapping[str, str | int | float]) -> Resources:
    """Return the positive amounts in the overhead of a pod or a RuntimeClass.

    Raises:
        BadQuantity: An amount is invalid.
    """
    amounts = parse_all({name: str(quantity) for name, quantity in quantities.items()})
    return {name: amount for name, amount in amounts.items() if amount}


def encode_class_labels(item: RuntimeClass) -> str:
    """Return the keys of a class's node selector that apply only in its cluster, comma-separated.

    Admission merges that selector into the pod's own before any webhook sees the pod. A user can
    also have written a key of the class, so the operating system and the architecture are kept.
    """
    return ",".join(sorted((item.scheduling.node_selector or {}).keys() - _PLATFORM_LABELS))


def remove_class_labels(spec: Json, encoded_labels: str) -> None:
    """Remove the keys that `encode_class_labels` returned from a pod's node selector, in place."""
    selector = cast(Json, spec.get("nodeSelector") or {})
    if not (encoded_labels and selector and spec.get("runtimeClassName")):
        return
    for key in encoded_labels.split(","):
        selector.pop(key, None)
    if not selector:
        del spec["nodeSelector"]
