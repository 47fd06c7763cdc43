"""Computes the utilization of clusters, in thousandths."""

from __future__ import annotations

from typing import Final

import numpy as np

from mcs.decisions.policies.candidates import SCALE, Candidates, Column
from mcs.quantities import PODS, Resources

# Resource amounts up to this value can be multiplied by 1000 without overflowing 64 bits.
_EXACT: Final = 2**53
# Shifting right by this many bits brings the largest resource amount, 2**63 - 1, below `_EXACT`.
_SHIFT: Final = 11


def compute_utilization_with_pod(candidates: Candidates, requests: Resources) -> Column:
    """Return each cluster's utilization after adding a pod with these requests, in thousandths.

    This is the mean over the requested resources, or the share of pod slots if the pod requests
    nothing. The MostAllocated strategy of kube-scheduler scores nodes in the same way.
    """
    requested = {name: amount for name, amount in requests.items() if amount > 0} or {PODS: 1}
    summed = np.zeros(len(candidates.names), np.int64)
    for name, amount in requested.items():
        total = candidates.total(name)
        left = np.minimum(np.maximum(candidates.left(name), 0), total)
        summed += divide_in_thousandths(total - np.maximum(left - amount, 0), total)
    return summed // len(requested)


def divide_in_thousandths(part: Column, whole: Column) -> Column:
    """Return `part / whole` in thousandths, rounded down, or 1000 where `whole` is 0.

    `part` must be between 0 and `whole`. For amounts above 2**53, the lowest bits are ignored.
    """
    if (whole > _EXACT).any():
        shift = np.where(whole > _EXACT, _SHIFT, 0)
        part, whole = part >> shift, whole >> shift
    if whole.all():
        return part * SCALE // whole
    return np.where(whole > 0, part * SCALE // np.maximum(whole, 1), SCALE)


# Earlier releases used these names, which must stay importable.
fullness = compute_utilization_with_pod
thousandths = divide_in_thousandths
