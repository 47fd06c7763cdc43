"""Kubernetes Events for pods that depend on their source, for example on its service mesh."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.source_features import find_source_features
from mcs.lifecycle.user_messages import ProxyNotice
from mcs.names import SCHEDULER_NAME
from mcs.runtime.pod_writes import get_pod_key
from mcs.settings import TARGET

KEPT_IN_SOURCE: Final = "KeptInSource"
MAY_NOT_WORK_REMOTELY: Final = "MayNotWorkRemotely"


def record_feature_events(context: AgentContext, proxy: Pod) -> None:
    """Record Events on a new proxy that depends on its source, for example on a service mesh.

    Each Event says why the pod stays in its source, or why it may fail in another cluster.
    """
    spec = msgspec.json.decode(proxy.origin.spec) if proxy.origin else None
    may_stay = proxy.spec.scheduler_name != SCHEDULER_NAME
    labels, is_target = context.settings.all_labels, TARGET in context.settings.roles
    used = find_source_features(
        proxy, spec or {}, context.keys, labels, may_stay=may_stay, is_target=is_target
    )
    for message in used.list_messages(context.keys):
        if used.keep_in_source:
            notice = ProxyNotice(type="Normal", reason=KEPT_IN_SOURCE, message=message)
            key, uid = get_pod_key(proxy), proxy.metadata.uid
            context.recorder.record(key, uid, notice, at_s=context.clock.now())
        else:
            context.recorder.warn(proxy, MAY_NOT_WORK_REMOTELY, message)
