"""Turns the choice of a node into the decision that the target's agent carries out."""

from __future__ import annotations

import msgspec

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.constraints.consent import NO_ACCESS, get_source_access
from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.preemption import PreemptionPlanner
from mcs.decisions.evaluation.reserved import MAX_AVOIDED_NODES
from mcs.decisions.placement.pod_decisions import build_pod_placed, get_placement_user
from mcs.events.decisions import PodPlaced
from mcs.names import PodKey, format_delegate_name
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.prospective_nodes import is_prospective_node
from mcs.projections.proxy import Proxy
from mcs.projections.volumes import list_following_claims


class _ConsentCache(dict[str, bool]):
    """Whether each source has `to.` labels that give permissions to targets. Most have none."""


class PlacementBuilder:
    """The builder of one cycle's placements, which gives each delegate a distinct name."""

    def __init__(self, evaluator: Evaluator, preemption: PreemptionPlanner) -> None:
        self._state = evaluator.state
        self._evaluator = evaluator
        self._preemption = preemption
        objects = self._state.objects
        self._has_consent = evaluator.scores.get_cache(_ConsentCache, objects.changes.get(""))
        self._names: set[tuple[str, str, str]] = set()

    def build(self, proxy: Proxy, pods: EquivalenceClass, choice: NodeChoice) -> PodPlaced:
        """Build the decision to place a pod, and mark its delegate's name as used in this cycle."""
        name = self._choose_delegate_name(proxy, choice.target)
        self._names.add((choice.target, proxy.namespace, name))
        if (adapted := self._evaluator.adapt(pods, choice.target)) is not pods:
            proxy = msgspec.structs.replace(proxy, requests=adapted.requests)
        access = NO_ACCESS
        if proxy.source not in self._has_consent:
            self._has_consent[proxy.source] = self._state.objects.has_consent(proxy.source)
        if self._has_consent[proxy.source]:
            target = self._state.membership.members[choice.target]
            access = get_source_access(self._state.objects, proxy, target)
        victims, avoids = self._preemption.pop_victims(choice), self._list_avoided(pods, choice)
        # If there are too many reserved nodes to list, make the pod prefer its booked node. That
        # steers the pod away from the reserved nodes that are not listed.
        prefers_node = (
            self._evaluator.real.is_packed(proxy.requests) or len(avoids) > MAX_AVOIDED_NODES
        )
        claims: tuple[str, ...] = ()
        claim_uids: tuple[str, ...] = ()
        if proxy.uid in self._state.backlog.claim_users.keys and choice.target != proxy.source:
            following = list_following_claims(self._state, proxy)
            claims = tuple(key.name for key in following)
            claim_uids = tuple(each.uid for each in following.values() if each.uid)
        return build_pod_placed(
            proxy,
            choice,
            name,
            victims,
            access,
            prefers_node=prefers_node and _is_real_node(choice.node),
            avoids=avoids[:MAX_AVOIDED_NODES],
            claims=claims,
            claim_uids=claim_uids,
            user=get_placement_user(self._state, proxy),
        )

    def shrink_to_fit_cycle(self, events: list[PodPlaced], budget: CycleBudget) -> list[PodPlaced]:
        """Shrink a group's placements if they exceed the size limit of a cycle.

        Each pod then prefers its booked node, instead of listing the reserved nodes to avoid. If
        the placements are still too large, only the first placement of each user names that user.
        """
        if any(event.avoids for event in events) and not budget.fits_empty_cycle(events):
            events = [
                msgspec.structs.replace(event, avoids=(), prefers_node=_is_real_node(event.node))
                for event in events
            ]
        if any(event.user for event in events) and not budget.fits_empty_cycle(events):
            events = _omit_repeated_users(events)
        return events

    def _list_avoided(self, pods: EquivalenceClass, choice: NodeChoice) -> tuple[str, ...]:
        """Return the nodes of the chosen target that are reserved for other pods."""
        reserved = self._evaluator.reserved
        if not (reserved.honored or reserved.starting):
            return ()
        names = reserved.list_nodes_to_avoid(pods, choice.target)
        return tuple(name for name in names if name != choice.node)

    def _choose_delegate_name(self, proxy: Proxy, target: str) -> str:
        """Return a delegate name that no live placement and no decision of this cycle uses."""
        # A pod that runs in its source cluster needs no separate delegate, so the placement uses
        # the name of the pod itself.
        if target == proxy.source and proxy.can_run_locally:
            return proxy.name
        key = PodKey(proxy.namespace, proxy.name)
        name = format_delegate_name(proxy.source, key)
        full_name = (target, proxy.namespace, name)
        if full_name in self._state.ledger.names or full_name in self._names:
            return format_delegate_name(proxy.source, key, salt=proxy.uid)
        return name


def _omit_repeated_users(events: list[PodPlaced]) -> list[PodPlaced]:
    named: set[str] = set()
    shortened = []
    for event in events:
        shortened.append(msgspec.structs.replace(event, user="") if event.user in named else event)
        named.add(event.user)
    return shortened


def _is_real_node(name: str) -> bool:
    return bool(name) and not is_prospective_node(name)
