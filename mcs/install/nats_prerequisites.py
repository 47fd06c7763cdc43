"""Checks that a cluster can give the NATS server a volume and a reachable load balancer."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from mcs.deployment.nats_objects import NATS_SERVICE, SERVER_CLAIM
from mcs.deployment.nats_server import SERVER_NAMESPACE
from mcs.errors import Forbidden, NotReady
from mcs.install.checks.check import format_kubectl_command
from mcs.install.sites import InstallationSite
from mcs.install.waiting import InstallProgress
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import CLAIMS, Kind, MetadataOnlyObject, Object
from mcs.kubernetes.platforms import Platform


class _ProvisionedClass(Object, frozen=True, kw_only=True):
    provisioner: str = ""


class _StaticVolume(Object, frozen=True, kw_only=True):
    spec: Json = {}
    status: Json = {}


_STORAGE_API: Final = "storage.k8s.io/v1"
_CLASSES: Final = Kind(
    _ProvisionedClass, "StorageClass", "storageclasses", api=_STORAGE_API, namespaced=False
)
_DRIVERS: Final = Kind(
    MetadataOnlyObject, "CSIDriver", "csidrivers", api=_STORAGE_API, namespaced=False
)
_VOLUMES: Final = Kind(_StaticVolume, "PersistentVolume", "persistentvolumes", namespaced=False)
_DEFAULT_CLASS_KEYS: Final = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)
_EBS_DRIVER: Final = "ebs.csi.aws.com"
_EBS_PROVISIONERS: Final = {_EBS_DRIVER, "kubernetes.io/aws-ebs"}
# The AWS Load Balancer Controller and EKS Auto Mode write these classes into new Services.
_AWS_CLASSES: Final = {"service.k8s.aws/nlb", "eks.amazonaws.com/nlb"}
_AWS_PREFIX: Final = "service.beta.kubernetes.io/aws-load-balancer-"


async def check_nats_storage(site: InstallationSite) -> None:
    """Check that the cluster can bind the PersistentVolumeClaim of NATS.

    The check is skipped if the user may not read storage objects, such as StorageClasses.

    Raises:
        NotReady: The claim would stay Pending.
    """
    with suppress(Forbidden):
        if not await _has_prepared_volume(site) and (steps := await _list_storage_steps(site)):
            raise NotReady(
                f"{site.name} cannot provision the volume of NATS. Name another cluster first, "
                f"so that NATS runs there, or prepare {site.name}:\n- " + "\n- ".join(steps)
            )


async def _has_prepared_volume(site: InstallationSite) -> bool:
    claim = get_dict(await site.read_if_exists(CLAIMS, SERVER_CLAIM, SERVER_NAMESPACE), "spec")
    if claim.get("volumeName") or claim.get("storageClassName"):
        return True
    return any(
        not each.spec.get("storageClassName")
        and each.status.get("phase") not in {"Bound", "Released", "Failed"}
        for each in (await site.api.list(_VOLUMES)).items
    )


async def _list_storage_steps(site: InstallationSite) -> list[str]:
    """Return instructions for setting up a default StorageClass, or [] if one already works."""
    classes = (await site.api.list(_CLASSES)).items
    defaults = [
        each
        for each in classes
        if "true" in map((each.metadata.annotations or {}).get, _DEFAULT_CLASS_KEYS)
    ]
    steps = []
    needs_ebs = classes and {each.provisioner for each in defaults or classes} <= _EBS_PROVISIONERS
    if needs_ebs and not await site.read_if_exists(_DRIVERS, _EBS_DRIVER):
        steps.append(
            "Install the EKS add-on aws-ebs-csi-driver. In EKS Auto Mode, use a StorageClass with "
            "the provisioner ebs.csi.eks.amazonaws.com instead."
        )
    if not classes:
        steps.append("Install a storage driver, and create a StorageClass.")
    if not defaults:
        name = classes[0].metadata.name if len(classes) == 1 else "NAME"
        words = ("annotate", "--overwrite", "storageclass", name, f"{_DEFAULT_CLASS_KEYS[0]}=true")
        steps.append(f"Set a default StorageClass: {format_kubectl_command(site.context, *words)}")
    return steps


def check_nats_load_balancer(
    server: InstallationSite,
    service: Json,
    clients: Sequence[InstallationSite],
    progress: InstallProgress,
) -> None:
    """Check that the defaults of an AWS load balancer let new clusters reach NATS.

    Args:
        server: The cluster that runs NATS.
        service: The Service of NATS, as the API server has stored it.
        clients: The clusters that are going to connect for the first time.
        progress: The display for warnings.

    Raises:
        NotReady: The Service needs annotations.
    """
    spec = get_dict(service, "spec")
    if not clients or spec.get("loadBalancerClass") not in _AWS_CLASSES:
        return
    annotations = get_dict(get_dict(service, "metadata"), "annotations")
    annotate = format_kubectl_command(
        server.context, "-n", SERVER_NAMESPACE, "annotate", "service", NATS_SERVICE
    )
    problems = []
    if spec.get("ipFamilies") == ["IPv6"] and f"{_AWS_PREFIX}ip-address-type" not in annotations:
        problems.append(
            f"{server.name}: the AWS load balancer of NATS cannot reach IPv6 pods. Run: {annotate} "
            f"{_AWS_PREFIX}ip-address-type=dualstack {_AWS_PREFIX}nlb-target-type=ip"
        )
    if not annotations.keys() & {f"{_AWS_PREFIX}scheme", f"{_AWS_PREFIX}internal"}:
        text = (
            f"{server.name}: AWS gives NATS an internal load balancer, which only clusters in "
            f"connected networks can reach. To make it public, run: {annotate} "
            f"{_AWS_PREFIX}scheme=internet-facing\nTo keep it private, use the value `internal`."
        )
        # EKS clusters often share a VPC, so the default may work for them.
        if all(each is server or each.platform is Platform.EKS for each in clients):
            progress.warn(text)
        else:
            problems.append(text)
    if problems:
        raise NotReady("\n".join([*problems, "Then run `mcs install` again."]))
