"""Explains each cluster's verdict on a pod, with numbers.

The log has reasons without numbers, because numbers change with every pod and reasons seldom do.
The numbers are computed here, from the state at the moment in question, with the scheduler's own
code.
"""

from __future__ import annotations

import msgspec

from mcs.decisions.capacity.selection import Selection
from mcs.decisions.gang_scheduling import place_group
from mcs.decisions.preemption import Preemption
from mcs.decisions.verdict_basis import Booking, VerdictBasis, ahead, basis_of, free_of, freest
from mcs.events.decisions import Excluded, Exclusion, Fits, GroupTooLarge, Insufficient, Verdict
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY, PODS
from mcs.text.amounts import amount, lasting
from mcs.text.decision_text import verdict_words
from mcs.text.phrases import Phrase, good, node, phrase, wait


class ClusterVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """One cluster's verdict on one pod.

    ``score``: how many such pods fit there. ``words``: the reason, with numbers. ``chosen``: the
    scheduler would choose this cluster. ``tie``: other clusters with the same, highest score; the
    name decides. ``basis``: what the verdict is based on, if requested.
    """

    cluster: str
    verdict: Verdict
    score: int
    words: Phrase
    chosen: bool = False
    tie: tuple[str, ...] = ()
    basis: VerdictBasis = VerdictBasis((), ())


def verdicts_of(state: State, uid: str) -> tuple[ClusterVerdict, ...]:
    """Each cluster's verdict on a waiting proxy, after the pods ahead of it in the queue got their
    places; empty if it does not wait.
    """
    line = state.backlog.queue.line_of(uid)
    if line is None:
        return ()
    selection = Selection(state, apart=True)
    booked: dict[str, list[Booking]] = {}
    for _, _, before in state.backlog.queue.waiting:
        if before == uid:
            break
        _book(state, selection, state.backlog.proxies[before], booked)
    proxy = state.backlog.proxies[uid]
    return tuple(
        msgspec.structs.replace(row, basis=_basis(state, selection, proxy, row, booked))
        for row in explained(state, selection, proxy)
    )


def explained(state: State, selection: Selection, proxy: Proxy) -> tuple[ClusterVerdict, ...]:
    """Each cluster's verdict on a waiting proxy, in the order of names."""
    line = state.backlog.queue.line_of(proxy.uid)
    if line is None or proxy.source not in state.membership.members:
        return ()
    verdicts, ranking = selection.reasons(line), selection.ranking(line)
    best = min(ranking, key=lambda name: (-ranking[name], name), default="")
    weights = selection.scores.weights(line.constraints)
    tied = [name for name in sorted(ranking) if ranking[name] == ranking[best]]
    return tuple(
        ClusterVerdict(
            cluster=name,
            verdict=verdicts[name],
            score=selection.fit(proxy, name).total if name in ranking else 0,
            words=phrase(
                *_words(state, selection, proxy, name, verdicts[name]),
                f", preferred with weight {weight}" if (weight := weights.of(name)) else "",
            ),
            chosen=name == best,
            tie=tuple(other for other in tied if other != name) if name in tied else (),
        )
        for name in sorted(verdicts)
    )


def _basis(
    state: State,
    selection: Selection,
    proxy: Proxy,
    row: ClusterVerdict,
    booked: dict[str, list[Booking]],
) -> VerdictBasis:
    found = basis_of(state, selection, proxy, row.cluster, row.verdict)
    if isinstance(row.verdict, Excluded):
        return found
    return VerdictBasis(found.facts, (*found.bookings, *booked.get(row.cluster, ())))


def _book(
    state: State, selection: Selection, proxy: Proxy, booked: dict[str, list[Booking]]
) -> None:
    """Place a pod that is ahead in the queue, as a cycle would."""
    line = state.backlog.queue.line_of(proxy.uid)
    if line is None or not selection.filter.is_reachable(proxy.source):
        return
    if proxy.group is not None:
        _book_group(state, selection, proxy, booked)
        return
    choice = selection.choose(line)
    if choice is not None:
        booked.setdefault(choice.target, []).append(ahead(proxy, choice.node))
        selection.book(choice, proxy.requests)


def _book_group(
    state: State, selection: Selection, proxy: Proxy, booked: dict[str, list[Booking]]
) -> None:
    """Place a group, when its first waiting member has its turn."""
    if state.backlog.queue.groups[proxy.gang].waiting[0][2] != proxy.uid:
        return
    preemption = Preemption(state, selection)
    for uid, choice in place_group(state, selection, preemption, proxy.gang).places.items():
        member = state.backlog.proxies[uid]
        booked.setdefault(choice.target, []).append(ahead(member, choice.node))


def _words(state: State, selection: Selection, proxy: Proxy, name: str, verdict: Verdict) -> Phrase:
    match verdict:
        case Fits():
            room = selection.fit(proxy, name).total
            return phrase(good("fits"), f": there is room for {room} of its kind")
        case Insufficient(resource=resource):
            return _lack(state, selection, proxy, name, resource)
        case Excluded(reason=Exclusion.BACKOFF):
            rests = state.rests.current(state.elapsed_ms)
            pools = state.rests.pools(state.elapsed_ms).items()
            found = (
                proxy.backoff.get(name),
                rests.get((name, proxy.source, proxy.namespace)),
                *(rest for (cluster, _), rest in pools if cluster == name),
            )
            left_ms = max(each.until_ms for each in found if each is not None) - state.elapsed_ms
            return phrase(verdict_words(verdict), f", again in {lasting(left_ms / 1000)}")
        case Excluded() | GroupTooLarge():
            return verdict_words(verdict)


def _lack(state: State, selection: Selection, proxy: Proxy, name: str, resource: str) -> Phrase:
    """``not enough cpu: asks 200m cpu, the freest of 3 nodes (n2) has 140m``."""
    free = free_of(state, selection, proxy, name, resource)
    head = phrase(wait(f"not enough {resource}"))
    if not free:
        return head
    most = freest(state, selection, proxy, name, resource)
    which = "the only eligible node" if len(free) == 1 else f"the freest of {len(free)} nodes"
    if resource == PODS:
        return phrase(head, f": {which} (", node(most), f") takes {max(0, free[most])} more pods")
    asked = amount(resource, proxy.requests.get(resource, 0))
    unit = resource if resource in {CPU, MEMORY} else ""
    had = amount(resource, max(0, free[most]))
    return phrase(
        head, f": asks {asked} {unit}".rstrip(), f", {which} (", node(most), f") has {had}"
    )
