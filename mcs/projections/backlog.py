"""All proxies. Each method records one change of a proxy and updates the indexes."""

from __future__ import annotations

import msgspec

from mcs.events.decisions import GroupVerdict
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.objects.dependencies import needs
from mcs.projections.digest import Digest
from mcs.projections.equivalence import Reasons
from mcs.projections.ledger import Ledger
from mcs.projections.proxy import (
    DECIDED,
    ENDED,
    GONE,
    PLACED,
    PRESENT,
    REMOVED,
    REQUESTED,
    RETURNED,
    WAITING,
    Backoff,
    Proxy,
    encode_gates,
)
from mcs.projections.scheduling_queue import SchedulingQueue


class BacklogDump(msgspec.Struct):
    """Everything a backlog holds, in its order."""

    proxies: list[Proxy] = []
    users: dict[str, str] = {}


class Backlog:
    """All proxies by uid; those that wait are in ``queue``, those that may have to be withdrawn or
    released in ``leaving``, those that were changed since their delegate was in ``changed``.

    ``ledger`` holds their placements: fold an event there first.
    """

    def __init__(self, ledger: Ledger) -> None:
        self.proxies: dict[str, Proxy] = {}
        self.users: dict[str, str] = {}  # who created them; in no digest, as nothing depends on it
        self.queue = SchedulingQueue(self.proxies)
        self.leaving: dict[str, None] = {}
        self.changed: dict[str, None] = {}
        self._ledger = ledger
        self._digest: Digest[str] = Digest()

    def find(self, source: str, namespace: str, name: str) -> list[Proxy]:
        """The proxies of that name in ``source`` (several, when one was replaced)."""
        wanted = (source, namespace, name)
        found = [p for p in self.proxies.values() if (p.source, p.namespace, p.name) == wanted]
        return sorted(found, key=lambda proxy: proxy.uid)

    # -- what agents observe ---------------------------------------------------------------------

    def observe(self, source: str, event: ProxyObserved, resync: int) -> None:
        """Add a proxy, or update its description; what was decided about it stays."""
        proxy = Proxy(
            uid=event.uid,
            source=source,
            namespace=event.namespace,
            name=event.name,
            created=event.created,
            digest=event.digest,
            requests=event.requests,
            constraints=event.constraints,
            priority=event.priority,
            gates=encode_gates(event.gates, may_stay=event.may_stay),
            pinned_to=event.pinned_to,
            needs=needs(event.dependencies) if event.dependencies else (),
            missing=event.missing,
            group=event.group,
            problem=event.problem,
            resync=resync,
        )
        known = self.proxies.get(event.uid)
        if known is not None:
            proxy.phase = known.phase
            proxy.release = known.release
            proxy.presence = RETURNED if known.orphaned else PRESENT
            proxy.deleting = known.deleting
            proxy.grace_s = known.grace_s
            proxy.attempts = known.attempts
            proxy.backoff = known.backoff
            proxy.deferred = known.deferred
            proxy.deferred_group = known.deferred_group
            if known.missing and not proxy.missing:
                proxy.backoff = {}  # clusters may have failed it for that
        if event.ended:
            proxy.phase = ENDED
        self.proxies[event.uid] = proxy
        if event.user:
            self.users[event.uid] = event.user
        self.refresh(event.uid)

    def delete(self, uid: str, grace_s: int | None) -> None:
        """Note that a proxy's deletion was requested, with this grace period."""
        if proxy := self.proxies.get(uid):
            proxy.deleting = True
            proxy.grace_s = grace_s
            self.refresh(uid)

    def remove(self, uid: str) -> None:
        """Note that a proxy's object is gone. Forgotten once none of its placements is live."""
        if proxy := self.proxies.get(uid):
            proxy.presence = GONE
            self.refresh(uid)

    def complete_resync(self, source: str, resync: int, *, outdated: bool = False) -> None:
        """Note that the proxies of ``source`` which a resync did not list are gone. An ``outdated``
        agent does not see any that could have run there: they wait, or run elsewhere.
        """
        for uid in self._not_listed(source, resync):
            live = self._ledger.live(uid)
            runs_there = live is not None and live.in_place and live.seen is not None
            if runs_there or not (outdated and self.proxies[uid].may_stay):
                self.remove(uid)

    def end(self, uid: str) -> None:
        """Note that a proxy will not run again."""
        if proxy := self.proxies.get(uid):
            proxy.phase = ENDED
        self.refresh(uid)

    def back_off(
        self,
        uid: str,
        cluster: str,
        reason: str,
        first_ms: int,
        max_ms: int,
        *,
        known_objects: int = 0,
    ) -> None:
        """Exclude a cluster that failed a proxy for a while, twice as long each time.
        ``known_objects``: see ``Backoff``.
        """
        if proxy := self.proxies.get(uid):
            before, now_ms = proxy.backoff.get(cluster), self.queue.now_ms
            proxy.backoff[cluster] = Backoff.after(
                before, now_ms, reason, (first_ms, max_ms), known_objects
            )
        self.refresh(uid)

    # -- what is decided, or commanded -----------------------------------------------------------

    def place(self, uid: str) -> None:
        """Note a new placement of a proxy."""
        if proxy := self.proxies.get(uid):
            proxy.attempts += 1
            proxy.deferred = proxy.deferred_group = None
        self.refresh(uid)

    def pin(self, uid: str, target: str) -> None:
        """Note that a proxy can only run in this cluster from now on."""
        if proxy := self.proxies.get(uid):
            proxy.pinned_to = target
            self.refresh(uid)

    def defer(self, uid: str, reasons: Reasons, group: GroupVerdict | None) -> None:
        """Note why a proxy waits."""
        if proxy := self.proxies.get(uid):
            proxy.deferred = reasons
            proxy.deferred_group = group
            self.refresh(uid)

    def request_release(self, source: str, namespace: str, name: str) -> None:
        """Note that an operator gives up waiting for the delegates of the proxies of that name."""
        for proxy in self.find(source, namespace, name):
            proxy.release = max(proxy.release, REQUESTED)
            self.refresh(proxy.uid)

    def release(self, uid: str) -> None:
        """Note that a proxy was released."""
        if proxy := self.proxies.get(uid):
            proxy.release = DECIDED
        self.refresh(uid)

    def remove_cluster(self, source: str, sequence: int) -> None:
        """Note that all proxies of a removed cluster are gone; ``sequence`` is beyond its last
        resync. Those that had a placement are remembered: if the cluster joins again, they must not
        be placed again as if for the first time.
        """
        for uid in self._not_listed(source, sequence):
            if not self._ledger.of(uid):
                self.remove(uid)
                continue
            proxy = self.proxies[uid]
            proxy.presence = REMOVED
            self.refresh(uid)

    # -- indexes ---------------------------------------------------------------------------------

    def refresh(self, uid: str, *, changed: bool = True) -> None:
        """Bring a proxy in line with its placements, and the indexes with it. Both are forgotten
        once the proxy is gone and none is live. ``changed``: whether the proxy itself may have.
        """
        live = self._ledger.live(uid)
        proxy = self.proxies.get(uid)
        if proxy is not None:
            phase = ENDED if proxy.phase is ENDED else PLACED if live is not None else WAITING
            if not changed and phase is proxy.phase and not proxy.gone:
                return
            proxy.phase = phase
            if proxy.presence is GONE and live is None:
                del self.proxies[uid]
                proxy = None
                if uid in self.users:
                    del self.users[uid]
            self._digest.touch(uid)
            self.queue.update(uid)
            if proxy is not None and proxy.leaving:
                self.leaving[uid] = None
            else:
                self.leaving.pop(uid, None)
            if proxy is not None and live is not None and proxy.digest not in {"", live.digest}:
                self.changed[uid] = None
            else:
                self.changed.pop(uid, None)
        if proxy is None and live is None:
            self._ledger.forget(uid)

    def dump(self) -> BacklogDump:
        """All there is, in order; not a copy."""
        return BacklogDump(proxies=list(self.proxies.values()), users=self.users)

    def restore(self, dump: BacklogDump, elapsed_ms: int) -> None:
        """Load a dump into a new backlog, whose ledger is restored."""
        self.queue.now_ms = elapsed_ms
        self.users = dump.users
        for proxy in dump.proxies:
            self.proxies[proxy.uid] = proxy
            self.refresh(proxy.uid)

    def digest(self) -> str:
        """Digest of all proxies."""
        return self._digest.settle(self.proxies.get)

    def _not_listed(self, source: str, resync: int) -> list[str]:
        """The proxies of ``source`` that no resync listed since this one began."""
        return sorted(
            uid for uid, p in self.proxies.items() if p.source == source and p.resync < resync
        )
