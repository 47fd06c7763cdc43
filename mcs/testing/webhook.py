"""The admission webhook of mcs, adapted to the in-memory API server so that it needs no HTTP."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from mcs.admission.elected_pods import PodRefusal, admit_pod
from mcs.admission.review_response import RequestingUser
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import Namespace
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, Keys
from mcs.testing.api_server.cluster import Mutator


def build_proxy_mutator(keys: Keys, *, home: str = "", user: str = "") -> Mutator:
    """Create a mutator for `MemoryCluster.mutators` that turns elected pods into proxies.

    The mutator ignores namespaces for which mcs is not enabled.

    Args:
        keys: The annotation and label keys.
        home: The name of the cluster, if elected pods may run locally.
        user: The name of the user who creates all pods.
    """
    creator = RequestingUser(username=user)

    async def admit(pod: dict[str, Any], namespace: Namespace) -> Sequence[Mapping[str, object]]:
        labels = namespace.metadata.labels or {}
        if labels.get(NAMESPACE_LABEL) != NAMESPACE_ENABLED:
            return ()
        result = admit_pod(pod, keys, namespace=namespace.metadata.name, creator=creator, home=home)
        if isinstance(result, PodRefusal):
            raise Forbidden(result.message, code=result.code)
        return result.operations

    return admit


# Earlier releases used this name, which must stay importable.
admission = build_proxy_mutator
