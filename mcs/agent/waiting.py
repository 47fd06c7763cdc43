"""What an agent waits for, as ``/debug/placements`` shows it: an answer that needs no NATS.

Whoever reaches the port may read it. So it names clusters, pods and their workloads, but quotes
neither them nor an API server; the agent's output does.
"""

from __future__ import annotations

from mcs.agent.context import AgentContext
from mcs.kubernetes.json_data import Json
from mcs.log.placement_ledger import PlacementLedger
from mcs.runtime.workqueue import QUEUES


def what_waits(context: AgentContext | None, lacks: str = "") -> Json:
    """What the agent itself waits for, the placements that wait here, by id, and its work queues.
    ``context`` is None while it does not lead; ``lacks``: what the process lacks.
    """
    queues: Json = {}
    for name, queue in sorted(QUEUES.items()):
        oldest, waited_s = queue.oldest or ("", 0.0)
        queues[name] = {"depth": queue.depth, "oldest": oldest, "waited_s": round(waited_s, 1)}
    return {
        "waits_for": lacks or _begins(context),
        "placements": _placements(context.placements) if context and context.placements else {},
        "queues": queues,
    }


def _begins(context: AgentContext | None) -> str:
    """What must happen before the agent acts; empty if it does."""
    if context is None:
        return "the Lease: ask the agent of this cluster that has it"
    ledger = context.placements
    read = [context.cluster_status.caught_up]
    read += [ledger.decisions.caught_up, ledger.observations.caught_up] if ledger else []
    if not all(each.is_set() for each in read):
        return "the log, to read it to its end"
    return "" if context.pods.synced.is_set() else "its API server, to list the pods"


def _placements(placements: PlacementLedger) -> Json:
    return {
        id: {
            "pod": f"{found.namespace}/{found.name}",
            "source": found.source,
            "delegate": found.delegate,
            "reason": reason,
        }
        for id, reason in placements.waiting.items()
        if (found := placements.ledger.placements.get(id))
    }
