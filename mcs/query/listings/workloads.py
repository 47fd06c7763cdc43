"""The workload to which a pod belongs, such as a Job or a Deployment."""

from __future__ import annotations

import re
from typing import Final

from mcs.events.observations import ProxyObserved
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.query.pods.references import KIND_SHORT_NAMES

# Kubernetes uses these characters for the random end of a generated name, and for the hash in the
# name of a ReplicaSet (`alphanums` in k8s.io/apimachinery/pkg/util/rand).
_RANDOM: Final = "[bcdfghjklmnpqrstvwxz2456789]"
_GENERATED_SUFFIX: Final = re.compile(rf"(?:-{_RANDOM}{{8,10}})?-{_RANDOM}{{5}}\Z|-[0-9]+\Z")


def get_workload(state: State, proxy: Proxy | ProxyObserved) -> str:
    """Return a pod's workload as `KIND/NAME`, such as `Job/train`.

    The log records no workload for a pod without a controller, or for a pod whose agent is older
    than schema 10. For such a pod, the result has no kind, and is the pod's name without its
    generated suffix. If the name has no such suffix, the result is empty.
    """
    recorded = state.backlog.workloads.get(proxy.uid)
    if recorded is not None:
        return recorded
    suffix = _GENERATED_SUFFIX.search(proxy.name)
    return proxy.name[: suffix.start()] if suffix else ""


def belongs_to_workload(state: State, proxy: Proxy | ProxyObserved, reference: str) -> bool:
    """Return whether a pod belongs to the workload that a user has named.

    Args:
        state: The state that contains the pod.
        proxy: The pod.
        reference: A workload as kubectl accepts it, such as `job/train`, `jobs.batch/train` or
            `deploy/web`. A name without a kind matches workloads of any kind.
    """
    resource, _, name = reference.rpartition("/")
    workload = get_workload(state, proxy)
    kind, _, own_name = workload.rpartition("/")
    if name and name == own_name and (not kind or _refers_to_kind(resource, kind)):
        return True
    # A controller such as JobSet creates its pods through Jobs, so the recorded workload is a Job.
    # To match `jobset/NAME`, compare the name of the pod's inferred group instead.
    if proxy.group is not None and proxy.group.inferred:
        group_kind, _, path = proxy.group.name.partition("/")
        if path.partition("/")[0] == name and _refers_to_kind(resource, group_kind):
            return True
    if not resource or not proxy.name.startswith(f"{name}-"):
        return False
    if _refers_to_kind(resource, "ReplicaSet"):
        return kind in {"", "Deployment"} and "-" not in proxy.name[len(name) + 1 :]
    # A CronJob appends the scheduled time to the names of its Jobs, and an indexed Job appends the
    # index to the names of its pods. So `cronjob/night` must match the Job `night-29000000`, and
    # `job/train` must match the pod `train-2-x2x4z` if the log records no workload.
    is_numbered = own_name.removeprefix(f"{name}-").isdecimal()
    if _refers_to_kind(resource, "CronJob"):
        return kind in {"", "Job"} and (is_numbered or (not kind and own_name == name))
    return not kind and is_numbered and _refers_to_kind(resource, "Job")


def _refers_to_kind(resource: str, kind: str) -> bool:
    """Return whether a kubectl resource type refers to a kind, as `sts` refers to StatefulSet.

    An empty resource type matches every kind.
    """
    word, singular = resource.partition(".")[0].lower(), kind.lower()
    plurals = f"{singular}s", f"{singular}es", f"{singular.removesuffix('y')}ies"
    return not word or KIND_SHORT_NAMES.get(word, word) in {singular, *plurals}
