"""The `capacity` channel: claims, guest claims, StorageClasses and the consent to store data."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec

from mcs.agent.observer.publisher import ObservationPublisher
from mcs.events import subjects
from mcs.events.event import EventPart
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.events.volumes import (
    GUEST_CLAIM,
    SOURCE_CLAIM,
    STORAGE_CONSENT,
    STORAGE_PROFILE,
    ClaimState,
    StorageConsent,
    format_claim_scope,
)
from mcs.kubernetes.consent import list_targets_of_storage
from mcs.kubernetes.kinds import Namespace
from mcs.kubernetes.objects.priority_classes import MAX_SOURCES
from mcs.kubernetes.volumes.guest_claims import describe_guest_claim, find_guest_source
from mcs.lifecycle.rejections import accepts_delegates
from mcs.names import Keys
from mcs.runtime.informers.namespaces import NamespaceInformer
from mcs.runtime.informers.storage import StorageInformer
from mcs.settings import SOURCE

# A report above this size omits the node affinity, which kube-scheduler still enforces.
MAX_REPORT_BYTES: Final = 16 * 1024


class StorageReporter:
    """A reporter of the objects that `mcs.events.volumes` describes."""

    def __init__(
        self,
        publisher: ObservationPublisher,
        informer: StorageInformer,
        namespaces: NamespaceInformer,
        keys: Keys,
        roles: Collection[str],
    ) -> None:
        self.informer = informer
        self._publisher = publisher
        self._namespaces = namespaces
        self._keys = keys
        self._is_source = SOURCE in roles
        self._current: dict[tuple[str, str, str], ObjectObserved] = {}
        self._class_names: list[str] = []
        self._is_publishing = False
        informer.subscribe(self._on_claim)
        informer.on_classes_changed = self._on_classes
        if self._is_source:
            namespaces.add_event_handler(self._on_namespace)

    def publish_all(self) -> None:
        """Publish every report, and from now on each change. Each resync must call this."""
        self._is_publishing = True
        for event in self._current.values():
            self._publisher.offer(subjects.CAPACITY, event)

    def _on_claim(self, namespace: str, name: str) -> None:
        claim, as_source, as_guest = self.informer.get_claim(namespace, name), None, None
        if claim is not None:
            volume = self.informer.get_volume(claim.spec.volume_name)
            if find_guest_source(claim, self._keys):
                if not claim.metadata.deletion_timestamp:
                    as_guest = describe_guest_claim(claim, volume, self._keys)
            elif self._is_source:
                report = self.informer.classify(claim, volume)
                is_elsewhere = report.state in {ClaimState.HELD, ClaimState.REMOTE}
                if is_elsewhere or _is_enabled(self._namespaces.get(namespace)):
                    as_source = msgspec.structs.replace(report, uid=claim.metadata.uid)
        scope = format_claim_scope(namespace, name)
        self._set(SOURCE_CLAIM, scope, name, as_source)
        self._set(GUEST_CLAIM, scope, name, as_guest)

    def _on_classes(self) -> None:
        classes = self.informer.classes
        for name in (*self._class_names, *classes):
            self._set(STORAGE_PROFILE, "", name, classes.get(name))
        self._class_names = list(classes)

    def _on_namespace(self, before: Namespace | None, after: Namespace | None) -> None:
        namespace = after or before
        assert namespace is not None, "a change has an old or a new state"
        name = namespace.metadata.name
        targets = sorted(list_targets_of_storage(after.metadata.labels if after else None))
        consent = StorageConsent(targets=tuple(targets[:MAX_SOURCES])) if targets else None
        self._set(STORAGE_CONSENT, "", name, consent)
        if _is_enabled(before) != _is_enabled(after):
            for claim in self.informer.list_claim_names(name):
                self._on_claim(name, claim)

    def _set(self, kind: str, scope: str, name: str, report: EventPart | None) -> None:
        key = kind, scope, name
        before, after = self._current.pop(key, None), None
        if report is not None:
            after = ObjectObserved(kind=kind, namespace=scope, name=name, value=_encode(report))
            self._current[key] = after
        if before != after and self._is_publishing:
            event = after or ObjectGone(kind=kind, namespace=scope, name=name)
            self._publisher.offer(subjects.CAPACITY, event)


def _is_enabled(namespace: Namespace | None) -> bool:
    return namespace is not None and accepts_delegates(namespace)


def _encode(report: EventPart) -> str:
    fields = msgspec.to_builtins(report)
    if len(msgspec.json.encode(fields)) > MAX_REPORT_BYTES:
        fields.pop("affinity", None)
    return msgspec.json.encode(fields).decode()
