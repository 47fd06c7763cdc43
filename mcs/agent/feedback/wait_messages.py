"""Limits on the API writes that show why a pod waits.

One small change in the federation can change the reasons of every waiting pod. The first reason of
a pod is shown immediately. A later message is written only if the change lasts, and all such writes
share one rate limit. The scheduling gate, holds and bindings follow the log without these delays.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from dataclasses import dataclass
from typing import Final

from mcs.agent.context import AgentContext
from mcs.kubernetes.kinds import Pod
from mcs.lifecycle.message_changes import MessageChange, classify_change, extract_causes
from mcs.lifecycle.proxy_reconciler import ProxyView, ShowWaitReason
from mcs.lifecycle.user_messages import build_proxy_notice
from mcs.runtime.workqueue import WorkQueue

# The number of messages that an agent replaces per second, after a burst of `FEW_PODS`.
PER_SECOND: Final = 5.0
# If no more than this many pods wait, replacing all of their messages is cheap.
FEW_PODS: Final = 50
# A changed message is written only after a delay, in case the change is temporary. Each waiting pod
# beyond `FEW_PODS` adds this much to the delay, up to `MAX_DELAY_S`.
DELAY_PER_POD_S: Final = 0.1
MAX_DELAY_S: Final = 60.0
# An agent that restarts is normally back within this time.
RESTART_S: Final = 30.0
# A shorter remaining delay counts as elapsed. It could be a rounding error, and a timer for such a
# delay would fire without advancing the clock.
_MIN_DELAY_S: Final = 0.001


@dataclass(slots=True)
class _OutdatedMessage:
    """The state of a message that has to be replaced. The times are monotonic."""

    namespace: str
    since_s: float
    restart_since_s: float | None = None
    has_token: bool = False


class WaitMessageLimiter:
    """The part of the feedback controller that decides when a waiting pod gets a new message.

    The limiter never blocks a worker. It adds a pod to `queue` again when the pod's write is due.
    """

    def __init__(self, context: AgentContext, queue: WorkQueue[str]) -> None:
        self._clock = context.clock
        self._recorder = context.recorder
        self._queue = queue
        self._outdated: dict[str, _OutdatedMessage] = {}
        # The messages whose delay has elapsed and that wait for a token of the rate limit, by
        # namespace and uid. Tokens go to the namespaces in round-robin order.
        self._due: dict[str, OrderedDict[str, _OutdatedMessage]] = {}
        self._tokens = FEW_PODS
        self._needs_refill = asyncio.Event()
        # The causes in the last `Deferred` Event of each pod.
        self._causes: dict[str, frozenset[object]] = {}

    async def run(self) -> None:
        """Give out tokens at the limited rate until cancelled."""
        while True:
            await self._needs_refill.wait()
            await self._clock.sleep(1 / PER_SECOND)
            if self._due:
                self._give_token_to_next_pod()
                continue
            self._tokens += 1
            if self._tokens >= FEW_PODS:
                self._needs_refill.clear()

    def admit_write(self, view: ProxyView, step: ShowWaitReason, waiting_count: int) -> bool:
        """Return whether a changed message may be written now, and otherwise schedule the write.

        Args:
            view: The waiting proxy.
            step: The message that the proxy should show.
            waiting_count: The number of deferred pods in this cluster.
        """
        change = classify_change(view, step)
        if change is MessageChange.NEW_STATE:
            return True
        if change is MessageChange.RESERVATION_NOTE and waiting_count > FEW_PODS:
            self.cancel_write(view.proxy.metadata.uid)
            return False
        delay_s = min(max(0, waiting_count - FEW_PODS) * DELAY_PER_POD_S, MAX_DELAY_S)
        if change is MessageChange.GROUP_STATE:
            delay_s = 0.0
        return self._has_lasted(view.proxy, change, delay_s) and self._take_token(view.proxy)

    def record_event(self, view: ProxyView, *, is_shown: bool) -> None:
        """Record a `Deferred` Event if the causes of a pod's wait differ from its last Event.

        If the pod's condition has the message already (`is_shown`), the causes are only stored. A
        restarted agent therefore repeats no Events.
        """
        if view.deferred is None:
            return
        uid, causes = view.proxy.metadata.uid, extract_causes(view.deferred)
        if not is_shown and causes != self._causes.get(uid):
            notice = build_proxy_notice(view.deferred)
            self._recorder.warn(view.proxy, notice.reason, notice.message)
        self._causes[uid] = causes

    def cancel_write(self, uid: str) -> None:
        """Drop the scheduled write for a pod that is up to date or does not wait anymore."""
        outdated = self._outdated.pop(uid, None)
        if outdated is not None and (due := self._due.get(outdated.namespace)):
            due.pop(uid, None)
            if not due:
                del self._due[outdated.namespace]

    def forget(self, uid: str) -> None:
        """Forget a pod that is no longer a proxy."""
        self.cancel_write(uid)
        self._causes.pop(uid, None)

    def _has_lasted(self, pod: Pod, change: MessageChange, delay_s: float) -> bool:
        """Return whether a message has been outdated for long enough, or else set a timer."""
        uid, now_s = pod.metadata.uid, self._clock.monotonic()
        # Further changes do not reset `since_s`, or they could postpone the write forever.
        outdated = self._outdated.setdefault(uid, _OutdatedMessage(pod.metadata.namespace, now_s))
        due_s = outdated.since_s + delay_s
        if change is MessageChange.AGENT_RESTART:
            if outdated.restart_since_s is None:
                outdated.restart_since_s = now_s
            due_s = max(due_s, outdated.restart_since_s + RESTART_S)
        else:
            outdated.restart_since_s = None
        if due_s - now_s < _MIN_DELAY_S:
            return True
        # Pods that kept their tokens during the delay would all be written at the same time.
        outdated.has_token = False
        self._queue.add_after(uid, due_s - now_s)
        return False

    def _take_token(self, pod: Pod) -> bool:
        """Return whether a pod has or gets a token, or else queue the pod for a token."""
        outdated = self._outdated[pod.metadata.uid]
        if not outdated.has_token and self._tokens:
            self._tokens -= 1
            self._needs_refill.set()
            outdated.has_token = True
        if not outdated.has_token:
            self._due.setdefault(outdated.namespace, OrderedDict())[pod.metadata.uid] = outdated
        return outdated.has_token

    def _give_token_to_next_pod(self) -> None:
        namespace = next(iter(self._due))
        due = self._due.pop(namespace)
        uid, outdated = due.popitem(last=False)
        if due:
            self._due[namespace] = due
        outdated.has_token = True
        self._queue.add(uid)
