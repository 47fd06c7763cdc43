"""Finds pods by name among the pods that the log mentions."""

from __future__ import annotations

import difflib
from collections.abc import Collection
from typing import Final

from mcs.names import PodKey
from mcs.query.errors import NotInLog
from mcs.query.pods.references import NameArgument
from mcs.text.pod_names import PodNameIndex, ProxyName

_MAX_SUGGESTIONS: Final = 10


def find_pod_uids_by_name(
    names: PodNameIndex, pod: PodKey | NameArgument, cluster: str, at: str
) -> list[str]:
    """Return the uids of all elected pods that have had a name, oldest first.

    Args:
        names: The names that were collected from the log.
        pod: The name. If it has several meanings, the first pod that exists is used.
        cluster: The source cluster, or an empty string for any.
        at: The point in time as the user wrote it, for the error message.

    Raises:
        NotInLog: There is no such pod. The message suggests similar names.
    """
    for key in (pod,) if isinstance(pod, PodKey) else pod.pods:
        uids = [
            uid
            for uid, proxy in names.proxies.items()
            if (proxy.namespace, proxy.name) == (key.namespace, key.name)
            and cluster in {"", proxy.cluster}
        ]
        if uids:
            return uids
    key = pod if isinstance(pod, PodKey) else pod.likeliest.key
    raise NotInLog(describe_missing_pod(names.proxies.values(), key, cluster, at))


def describe_missing_pod(known: Collection[ProxyName], key: PodKey, cluster: str, at: str) -> str:
    """Say that there is no pod named `key`, and suggest the `known` pods that the user may mean."""
    where = f" from cluster {cluster}" if cluster else ""
    where += f" up to {at}" if at else ""
    problem = f"there is no elected pod {key}{where}"
    if not known:
        return f"{problem}; the log has no elected pods"
    advice = ": check the name and the elect annotation, or run `mcs get pods`"
    return problem + (suggest_pods(known, key, cluster) or advice)


def suggest_pods(known: Collection[ProxyName], key: PodKey, cluster: str) -> str:
    """Return the end of a sentence that names the `known` pods that the user may mean, if any."""
    same_name = [each for each in known if each.name == key.name]
    sources = sorted({each.cluster for each in same_name if each.namespace == key.namespace})
    if cluster and sources:
        return f", but a pod of that name was created in {' and '.join(sources)}"
    if namespaces := sorted({each.namespace for each in same_name} - {key.namespace}):
        options = " or ".join(f"-n {each}" for each in namespaces[:_MAX_SUGGESTIONS])
        return f", but another namespace has a pod of that name: use {options}"
    pods = sorted({f"{each.namespace}/{each.name}" for each in known})
    similar = difflib.get_close_matches(str(key), pods, n=_MAX_SUGGESTIONS)
    return f"; similar pod names: {', '.join(similar)}" if similar else ""
