"""The content of `/debug/placements`, which shows what an agent is waiting for.

The endpoint works without NATS. Anyone who can reach its port can read it, so it names clusters,
pods and workloads but never quotes pod content or API server messages. Those details are in the
agent's log.
"""

from __future__ import annotations

from mcs.agent.context import AgentContext
from mcs.kubernetes.json_data import Json
from mcs.log.placement_ledger import PlacementLedger
from mcs.runtime.workqueue import QUEUES


def describe_wait_reasons(context: AgentContext | None, unready_reason: str = "") -> Json:
    """Return why the agent and its placements are waiting, and the state of its work queues.

    Args:
        context: The context of the agent, or None if it is not the leader.
        unready_reason: Why the process itself is not ready, such as a missing connection to NATS.
    """
    queues: Json = {}
    for name, queue in sorted(QUEUES.items()):
        oldest, waited_s = queue.longest_waiting_key or ("", 0.0)
        queues[name] = {"depth": queue.depth, "oldest": oldest, "waited_s": round(waited_s, 1)}
    return {
        "waits_for": unready_reason or _describe_startup_wait(context),
        "placements": _describe_placements(context.placements)
        if context and context.placements
        else {},
        "queues": queues,
    }


def _describe_startup_wait(context: AgentContext | None) -> str:
    """Return the startup step that the agent is waiting for, or "" if it is fully running."""
    if context is None:
        return "the Lease: this replica is a standby, so query the leader instead"
    ledger = context.placements
    readers_done = [context.cluster_status.caught_up]
    readers_done += [ledger.decisions.caught_up, ledger.observations.caught_up] if ledger else []
    if not all(done.is_set() for done in readers_done):
        return "the initial read of the event log"
    return "" if context.pods.synced.is_set() else "the initial list of pods from the API server"


def _describe_placements(placements: PlacementLedger) -> Json:
    return {
        id: {
            "pod": f"{placement.namespace}/{placement.name}",
            "source": placement.source,
            "delegate": placement.delegate,
            "reason": reason,
        }
        for id, reason in placements.waiting.items()
        if (placement := placements.ledger.placements.get(id))
    }
