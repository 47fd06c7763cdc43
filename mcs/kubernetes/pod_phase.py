"""The phase of a pod, as a typed value."""

from __future__ import annotations

from mcs.events.observations import Phase
from mcs.kubernetes.kinds import Pod


def get_phase(pod: Pod) -> Phase:
    """Return the phase of a pod, or `Phase.UNKNOWN` if this version does not know the value."""
    try:
        return Phase(pod.status.phase or Phase.PENDING)
    except ValueError:
        return Phase.UNKNOWN
