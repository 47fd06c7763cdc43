"""The defaults and the validation that an API server applies to claims and volumes."""

from __future__ import annotations

from mcs.errors import Forbidden
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUME_CLASSES, VOLUMES
from mcs.kubernetes.volumes.locations import (
    CLAIM_HOLD_POLICY,
    PROVISIONING_ANNOTATIONS,
    format_placeholder_name,
)
from mcs.names import Keys
from mcs.testing.api_server import Json
from mcs.testing.api_server.object_rules import build_invalid_error
from mcs.testing.api_server.registry import Request
from mcs.testing.storage.objects import (
    CLAIM_PROTECTION,
    DEFAULT_CLASS,
    VOLUME_PROTECTION,
    StoredVolumeObjects,
    get_annotation,
    get_capacity,
    get_request,
)


class StorageAdmission:
    """The admission plugins of Kubernetes for storage, and the policy `mcs-claim-hold`.

    Attributes:
        enforces_holds: Whether the policy `mcs-claim-hold` is installed.
    """

    enforces_holds = True

    def __init__(self, objects: StoredVolumeObjects, keys: Keys) -> None:
        self._objects, self._keys = objects, keys

    def set_defaults(self, item: Json) -> None:
        """Add the defaults, the status and the protection finalizer to a new claim or volume."""
        if item["kind"] not in {VOLUME_CLAIMS.name, VOLUMES.name}:
            return
        metadata, spec = item["metadata"], item.setdefault("spec", {})
        item["status"] = {"phase": "Pending"}
        spec.setdefault("volumeMode", "Filesystem")
        if item["kind"] == VOLUMES.name:
            spec.setdefault("persistentVolumeReclaimPolicy", "Retain")
            metadata.setdefault("finalizers", []).append(VOLUME_PROTECTION)
            return
        metadata.setdefault("finalizers", []).append(CLAIM_PROTECTION)
        # Kubernetes records `managedFields` before it adds the default StorageClass. mcs relies on
        # that order to detect whether the user chose the class.
        fields: Json = {"f:spec": {f"f:{name}": {} for name in spec}}
        metadata["managedFields"] = [
            {"manager": "client", "operation": "Update", "fieldsV1": fields}
        ]
        for storage_class in self._objects.api.objects(VOLUME_CLASSES):
            if get_annotation(storage_class, DEFAULT_CLASS) == "true":
                spec.setdefault("storageClassName", storage_class["metadata"]["name"])

    def validate(self, request: Request) -> None:
        """Raise `Invalid` or `Forbidden` if a request makes a forbidden change to a claim."""
        if (request.verb, request.kind.name) != ("patch", VOLUME_CLAIMS.name):
            return
        old = self._objects.api.find(VOLUME_CLAIMS, request.name, request.namespace)
        assert old is not None
        assert request.body is not None
        self._check_spec(old, request.body)
        if self.enforces_holds:
            self._check_hold(request.body)

    def _check_spec(self, old: Json, new: Json) -> None:
        name, before, after = old["metadata"]["name"], old["spec"], new["spec"]
        mutable = {"volumeName", "storageClassName"} - before.keys()
        if old["status"]["phase"] == "Bound" and (
            get_request(new) >= get_request(old) or get_request(new) > get_capacity(old["status"])
        ):
            mutable.add("resources")
        if any(before.get(key) != after.get(key) for key in {*before, *after} - mutable):
            raise build_invalid_error(
                VOLUME_CLAIMS,
                name,
                "spec: Forbidden: spec is immutable after creation except resources.requests "
                "for bound claims",
            )
        is_expandable = self._objects.find_class(old).get("allowVolumeExpansion")
        if get_request(new) > get_request(old) and not is_expandable:
            raise Forbidden(
                f'persistentvolumeclaims "{name}" is forbidden: only dynamically provisioned pvc '
                "can be resized and the storageclass that provisions the pvc must support resize",
                code=403,
            )

    def _check_hold(self, claim: Json) -> None:
        metadata = claim["metadata"]
        if self._keys.claim_hold not in (metadata.get("labels") or {}):
            return
        placeholder = format_placeholder_name(metadata["uid"])
        has_other_volume = claim["spec"].get("volumeName", "") not in {"", placeholder}
        if has_other_volume or any(get_annotation(claim, key) for key in PROVISIONING_ANNOTATIONS):
            raise Forbidden(
                f"ValidatingAdmissionPolicy '{CLAIM_HOLD_POLICY}' denied request: "
                "the claim is getting its volume in another cluster",
                code=403,
            )
