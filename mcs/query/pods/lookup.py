"""Finds pods by name among the pods that the log mentions."""

from __future__ import annotations

import difflib
from typing import Final

from mcs.names import PodKey
from mcs.query.errors import NotInLog
from mcs.text.pod_names import PodNameIndex

_MAX_SUGGESTIONS: Final = 10


def find_pod_uids_by_name(names: PodNameIndex, key: PodKey, cluster: str, at: str) -> list[str]:
    """Return the uids of all elected pods that have had the name `key`, oldest first.

    Args:
        names: The names that were collected from the log.
        key: The namespace and the name of the pod.
        cluster: The source cluster, or an empty string for any.
        at: The point in time as the user wrote it, for the error message.

    Raises:
        NotInLog: There is no such pod. The message suggests similar names.
    """
    uids = [
        uid
        for uid, proxy in names.proxies.items()
        if (proxy.namespace, proxy.name) == (key.namespace, key.name)
        and cluster in {"", proxy.cluster}
    ]
    if uids:
        return uids
    known = sorted({f"{proxy.namespace}/{proxy.name}" for proxy in names.proxies.values()})
    where = f" from cluster {cluster}" if cluster else ""
    where += f" up to {at}" if at else ""
    similar = difflib.get_close_matches(str(key), known, n=_MAX_SUGGESTIONS)
    if not known:
        raise NotInLog(f"there is no elected pod {key}{where}; the log has no elected pods")
    suggestions = ", ".join(similar or known[:_MAX_SUGGESTIONS])
    raise NotInLog(f"there is no elected pod {key}{where}; similar pod names: {suggestions}")
