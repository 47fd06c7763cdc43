"""The spec of the relay's pods, from which stand-ins copy their node constraints.

The spec comes from a running pod, so it includes all Helm values and Kustomize patches.
"""

from __future__ import annotations

from typing import Any, Final

from mcs.agent.context import AgentContext
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, Kind, Object
from mcs.names import RELAY_APP
from mcs.runtime.informers.informer import Informer


class _RelayPod(Object, frozen=True, kw_only=True):
    spec: dict[str, Any] = {}


_RELAY_PODS: Final = Kind(_RelayPod, PODS.name, PODS.plural)


class RelaySpecInformer(Informer[_RelayPod, _RelayPod]):
    """A cache of the relay's pods in the namespace of mcs."""

    def __init__(self, context: AgentContext) -> None:
        self._namespace = context.settings.lease.namespace
        super().__init__(
            context.cluster,
            _RELAY_PODS,
            context.clock,
            keep=lambda pod: pod if pod.metadata.namespace == self._namespace else None,
            labels=f"app.kubernetes.io/name={RELAY_APP}",
        )

    def get_newest_spec(self) -> Json:
        """Return the spec of the newest relay pod that has a node, or {} if there is none."""
        pods = self.objects.get(self._namespace, {}).values()
        bound = (pod for pod in pods if pod.spec.get("nodeName"))
        newest = max(bound, key=lambda pod: pod.metadata.creation_timestamp or "", default=None)
        return newest.spec if newest else {}
