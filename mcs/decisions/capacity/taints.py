"""Matches tolerations against taints.

Agents use this module too, so it must not import the node projections, which load numpy.
"""

from __future__ import annotations

from mcs.events.constraints import Taint, Toleration


def is_tolerated(taint: Taint, tolerations: tuple[Toleration, ...]) -> bool:
    """Return whether any toleration matches the taint, like `ToleratesTaint` in Kubernetes."""
    return any(_tolerates(toleration, taint) for toleration in tolerations)


def _tolerates(toleration: Toleration, taint: Taint) -> bool:
    if toleration.effect and toleration.effect != taint.effect:
        return False
    if toleration.key and toleration.key != taint.key:
        return False
    if toleration.operator == "Exists":
        return True
    return bool(toleration.key) and toleration.value == taint.value
