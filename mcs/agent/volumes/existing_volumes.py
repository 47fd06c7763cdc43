"""Keeps the claims and the pods of a source away from the volumes that already exist in a target.

Kubernetes prefers an Available volume to a new volume, and no field of a claim turns that off. Only
the admission policy `mcs-guest-volumes` prevents the binding without a race. The agent checks that
this policy exists, and rejects a pod at once if the policy would leave it Pending.
"""

from __future__ import annotations

import msgspec

from mcs.admission.claim_policies import GUEST_VOLUMES_POLICY
from mcs.agent.context import AgentContext
from mcs.errors import Forbidden, Invalid, NotFound
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import ManagedMetadata, Namespace
from mcs.kubernetes.objects.dependencies import CLAIM, STORAGE_CLASS
from mcs.kubernetes.objects.referenced_objects import (
    POD_SECURITY_LABEL,
    format_grant_access_command,
)
from mcs.kubernetes.pods.inline_volumes import (
    find_forbidden_type,
    format_remote_volume_name,
    get_claim_template,
    redirect_renamed_mounts,
)
from mcs.kubernetes.volumes.kinds import (
    LEGACY_CLASS_ANNOTATION,
    POLICY_KINDS,
    PersistentVolumeClaim,
    VolumeClaimSpec,
)
from mcs.kubernetes.volumes.source_claims import find_matching_volume
from mcs.lifecycle.rejections import check_object_access, reject_for_error
from mcs.projections.placement import Placement


class ExistingVolumeGuard:
    """The checks that precede the creation of a guest claim or a delegate for one placement."""

    def __init__(self, context: AgentContext, placement: Placement) -> None:
        self._cluster, self._storage, self._placement = context.cluster, context.storage, placement

    async def check_guest(self, guest: PersistentVolumeClaim) -> None:
        """Raise `Forbidden` if Kubernetes could bind a guest claim to a volume of the target."""
        if guest.spec.volume_name:
            return
        storage_class = guest.spec.storage_class_name or ""
        # A guest claim must start empty, even if its class is shared.
        if self._matches_volume(guest):
            raise Forbidden(self._describe_match(storage_class))
        if not self._is_shared(storage_class):
            await self._require_policy(storage_class)

    async def confine_delegate(self, spec: Json, namespace: Namespace) -> DelegateRejected | None:
        """Change a delegate's spec so that it gets only new volumes, or return a rejection.

        Raises:
            ClusterError: The policy cannot be read. A later attempt may succeed.
        """
        placement, volumes = self._placement, get_list(spec, "volumes")
        if placement.source == placement.target:
            return None
        for volume in volumes:
            name = volume.get("name")
            try:
                self._refuse_disk(volume, namespace)
                if template := get_claim_template(volume):
                    volume["name"] = await self._confine_template(str(name), template)
            except (Forbidden, Invalid) as error:
                message = f"cannot use volume {name}: {error.message}"
                return reject_for_error(placement, type(error)(message))
        names = {volume.get("name") for volume in volumes}
        for container in (*get_list(spec, "initContainers"), *get_list(spec, "containers")):
            redirect_renamed_mounts(container, names)
        return None

    def _refuse_disk(self, volume: Json, namespace: Namespace) -> None:
        level = (namespace.metadata.labels or {}).get(POD_SECURITY_LABEL, "")
        if volume_type := find_forbidden_type(volume, level):
            placement = self._placement
            raise Forbidden(
                f"an inline {volume_type} volume could expose data of {placement.target}. Mount a "
                "claim instead, which that cluster can share with: "
                + format_grant_access_command(CLAIM, "NAME", placement.namespace, placement.source)
            )

    async def _confine_template(self, name: str, template: Json) -> str:
        """Check and change a claim template, and return the name that its volume must have."""
        metadata, spec = get_dict(template, "metadata"), get_dict(template, "spec")
        default = next((k for k, each in self._storage.classes.items() if each.is_default), "")
        # The annotation would override the class that is checked here, even if its value is null.
        legacy = get_dict(metadata, "annotations").pop(LEGACY_CLASS_ANNOTATION, None)
        # Name the class explicitly, because the default can change before the claim is created.
        if storage_class := str(legacy or spec.get("storageClassName") or default):
            spec["storageClassName"] = storage_class
        if self._is_shared(storage_class):
            # Kubernetes ignores the class of a volume whose `claimRef` has the claim's name.
            if self._matches_volume(self._build_claim(name, spec), only_reserved=True):
                raise Forbidden("a PersistentVolume is reserved for its name. Rename the volume")
            return name
        name = format_remote_volume_name(name)
        if self._matches_volume(self._build_claim(name, spec)):
            raise Forbidden(self._describe_match(storage_class) + self._offer_label(storage_class))
        await self._require_policy(storage_class)
        # Some provisioners clone or import the volume that an annotation names.
        metadata.pop("annotations", None)
        return name

    def _build_claim(self, volume_name: str, spec: Json) -> PersistentVolumeClaim:
        """Return the claim that Kubernetes would create for an ephemeral volume."""
        name, namespace = f"{self._placement.delegate}-{volume_name}", self._placement.namespace
        try:
            return PersistentVolumeClaim(
                metadata=ManagedMetadata(name=name, namespace=namespace),
                spec=msgspec.convert(spec, VolumeClaimSpec),
            )
        except msgspec.ValidationError as error:
            raise Invalid(f"its claim template is invalid: {error}") from error

    def _is_shared(self, storage_class: str) -> bool:
        """Return whether the target has labeled a class to offer its volumes to the source."""
        item = self._storage.get_class(storage_class)
        return check_object_access(self._placement, STORAGE_CLASS, storage_class, item) is None

    def _matches_volume(self, claim: PersistentVolumeClaim, *, only_reserved: bool = False) -> bool:
        # A volume with a `claimRef.uid` was just provisioned, possibly for this claim.
        existing = (
            each
            for each in self._storage.unbound.values()
            if (not each.spec.claim_ref.uid if each.spec.claim_ref else not only_reserved)
        )
        return bool(find_matching_volume(claim, existing))

    async def _require_policy(self, storage_class: str) -> None:
        try:
            for kind in POLICY_KINDS:
                await self._cluster.get(kind, GUEST_VOLUMES_POLICY)
        except (NotFound, Forbidden) as error:
            # If the agent may not read the policy, the cluster has the manifests of an old release.
            raise Forbidden(
                f"the admission policy {GUEST_VOLUMES_POLICY} is missing or outdated in "
                f"{self._placement.target}, whose administrator must "
                f"run `mcs install` or `helm upgrade` again{self._offer_label(storage_class)}"
            ) from error

    def _describe_match(self, storage_class: str) -> str:
        which = f"of StorageClass {storage_class}" if storage_class else "without a StorageClass"
        return (
            f"it would get an existing volume of {self._placement.target}, whose administrator "
            f"must reserve or delete the Available volumes {which}"
        )

    def _offer_label(self, storage_class: str) -> str:
        source = self._placement.source
        command = format_grant_access_command(STORAGE_CLASS, storage_class, "", source)
        return f", or share the existing volumes of the class: {command}" if storage_class else ""
