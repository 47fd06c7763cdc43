"""Default cluster preferences of elected pods, from the `prefer` annotation of their Namespace."""

from __future__ import annotations

from typing import Final

from mcs.errors import BadName
from mcs.events.constraints import Preference
from mcs.kubernetes.cluster_labels import parse_preferred_clusters
from mcs.kubernetes.kinds import Pod
from mcs.names import Keys
from mcs.runtime.event_recorder import EventRecorder
from mcs.runtime.informers.namespaces import NamespaceInformer

_MAX_WARNED: Final = 10_000


class NamespacePreferences:
    """A reader of the default cluster preferences in a Namespace's `prefer` annotation.

    If the annotation is malformed, each affected pod gets a warning.

    The caller must run `namespaces` and `recorder`.
    """

    def __init__(self, namespaces: NamespaceInformer, recorder: EventRecorder, keys: Keys) -> None:
        self.synced = namespaces.synced
        self._namespaces = namespaces
        self._recorder = recorder
        self._key = keys.preferred_targets_annotation
        # The uids of the pods that already have a warning.
        self._warned = set[str]()

    def get_defaults(self, pod: Pod) -> tuple[Preference, ...]:
        """Return the cluster preferences of a pod's namespace."""
        name = pod.metadata.namespace
        namespace = self._namespaces.get(name)
        annotations = (namespace.metadata.annotations if namespace else None) or {}
        try:
            return parse_preferred_clusters(annotations.get(self._key, ""))
        except BadName as error:
            if pod.metadata.uid not in self._warned:
                if len(self._warned) >= _MAX_WARNED:
                    self._warned.clear()
                self._warned.add(pod.metadata.uid)
                text = f"annotation {self._key} of namespace {name} is ignored: {error}"
                self._recorder.warn(pod, "InvalidPreference", text)
            return ()
