"""Validates the fields of a pod spec in which a mistake could change the pod's placement.

`kubectl apply` refuses unknown fields. Ignoring them would let a pod with misplaced `limits` fit
everywhere. The sources are api/openapi-spec/swagger.json of Kubernetes 1.36, and the models of the
client library kubernetes_asyncio 37.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from mcs.planning.workloads.manifest_objects import Fields

_Check = Callable[[Fields, str], object]
"""A function that raises `BadManifest` if a field of a mapping is invalid."""


def _accept_any(_parent: Fields, _key: str) -> None:
    """Accept a field whose content does not affect placement."""


def _check_fields(fields: Fields, checks: Mapping[str, _Check]) -> None:
    fields.refuse_unknown_fields(checks)
    for key in fields.data:
        checks[key](fields, key)


def _define_object(unchecked: str = "", **checks: _Check) -> _Check:
    """Return a function that validates a mapping.

    `checks` has the validation function for each field. `unchecked` lists further valid field
    names, separated by spaces, which accept any value.
    """
    known = dict.fromkeys(unchecked.split(), _accept_any) | checks
    return lambda parent, key: _check_fields(parent.get_object(key), known)


def _define_list(unchecked: str = "", **checks: _Check) -> _Check:
    """Return a function that validates a list of mappings (see `_define_object`)."""
    known = dict.fromkeys(unchecked.split(), _accept_any) | checks

    def check(parent: Fields, key: str) -> None:
        for item in parent.list_objects(key):
            _check_fields(item, known)

    return check


def _define_choice(choices: str) -> _Check:
    return lambda parent, key: parent.get_choice(key, choices.split())


def _check_count(parent: Fields, key: str) -> None:
    parent.get_count(key, 0)


def _check_number(parent: Fields, key: str) -> None:
    if not isinstance(parent.data[key], int | float | None):
        raise parent.build_error(key, "is not a number: use a number without quotation marks")


_TEXT: Final = Fields.get_text
_TEXT_LIST: Final = Fields.list_texts
_NODE_REQUIREMENTS: Final = _define_list(
    key=_TEXT, operator=_define_choice("In NotIn Exists DoesNotExist Gt Lt"), values=_TEXT_LIST
)
_NODE_TERM: Final = {"matchExpressions": _NODE_REQUIREMENTS, "matchFields": _NODE_REQUIREMENTS}
_LABEL_SELECTOR: Final = _define_object(
    matchLabels=Fields.get_texts,
    matchExpressions=_define_list(
        key=_TEXT, operator=_define_choice("In NotIn Exists DoesNotExist"), values=_TEXT_LIST
    ),
)
_POD_TERM: Final[dict[str, _Check]] = {
    "labelSelector": _LABEL_SELECTOR,
    "matchLabelKeys": _TEXT_LIST,
    "mismatchLabelKeys": _TEXT_LIST,
    "namespaceSelector": _LABEL_SELECTOR,
    "namespaces": _TEXT_LIST,
    "topologyKey": _TEXT,
}
_POD_AFFINITY: Final = _define_object(
    requiredDuringSchedulingIgnoredDuringExecution=_define_list("", **_POD_TERM),
    preferredDuringSchedulingIgnoredDuringExecution=_define_list(
        weight=_check_count, podAffinityTerm=_define_object("", **_POD_TERM)
    ),
)
_NODE_AFFINITY: Final = _define_object(
    requiredDuringSchedulingIgnoredDuringExecution=_define_object(
        nodeSelectorTerms=_define_list("", **_NODE_TERM)
    ),
    preferredDuringSchedulingIgnoredDuringExecution=_define_list(
        weight=_check_count, preference=_define_object("", **_NODE_TERM)
    ),
)
_RESOURCES: Final = _define_object("claims", limits=Fields.get_object, requests=Fields.get_object)
_CONTAINERS: Final = _define_list(
    """args command imagePullPolicy lifecycle livenessProbe readinessProbe resizePolicy
    restartPolicyRules securityContext startupProbe stdin stdinOnce terminationMessagePath
    terminationMessagePolicy tty volumeDevices volumeMounts workingDir""",
    name=_TEXT,
    image=_TEXT,
    env=Fields.list_objects,
    envFrom=Fields.list_objects,
    ports=_define_list("hostIP name protocol", containerPort=_check_count, hostPort=_check_count),
    resources=_RESOURCES,
    restartPolicy=_define_choice("Always OnFailure Never"),
)
_POD_SPEC: Final = _define_object(
    """activeDeadlineSeconds automountServiceAccountToken dnsConfig dnsPolicy enableServiceLinks
    ephemeralContainers evictionResponders hostAliases hostIPC hostPID hostUsers hostname
    hostnameOverride imagePullSecrets os preemptionPolicy priority readinessGates schedulingGroup
    securityContext setHostnameAsFQDN shareProcessNamespace subdomain terminationGracePeriodSeconds
    workloadRef""",
    affinity=_define_object(
        nodeAffinity=_NODE_AFFINITY, podAffinity=_POD_AFFINITY, podAntiAffinity=_POD_AFFINITY
    ),
    containers=_CONTAINERS,
    hostNetwork=Fields.get_flag,
    initContainers=_CONTAINERS,
    nodeName=_TEXT,
    nodeSelector=Fields.get_texts,
    overhead=Fields.get_object,
    priorityClassName=_TEXT,
    resourceClaims=_define_list(
        name=_TEXT, resourceClaimName=_TEXT, resourceClaimTemplateName=_TEXT
    ),
    resources=_RESOURCES,
    restartPolicy=_TEXT,
    runtimeClassName=_TEXT,
    schedulerName=_TEXT,
    schedulingGates=_define_list(name=_TEXT),
    serviceAccount=_TEXT,
    serviceAccountName=_TEXT,
    tolerations=_define_list(
        tolerationSeconds=_check_number,
        key=_TEXT,
        operator=_define_choice("Equal Exists Gt Lt"),
        value=_TEXT,
        effect=_define_choice("NoSchedule PreferNoSchedule NoExecute"),
    ),
    topologySpreadConstraints=_define_list(
        "nodeAffinityPolicy nodeTaintsPolicy",
        labelSelector=_LABEL_SELECTOR,
        matchLabelKeys=_TEXT_LIST,
        maxSkew=_check_count,
        minDomains=_check_count,
        topologyKey=_TEXT,
        whenUnsatisfiable=_define_choice("DoNotSchedule ScheduleAnyway"),
    ),
    volumes=_define_list(
        """awsElasticBlockStore azureDisk azureFile cephfs cinder configMap csi downwardAPI emptyDir
        ephemeral fc flexVolume flocker gcePersistentDisk gitRepo glusterfs hostPath image iscsi nfs
        photonPersistentDisk portworxVolume projected quobyte rbd scaleIO secret storageos
        vsphereVolume""",
        name=_TEXT,
        persistentVolumeClaim=_define_object("readOnly", claimName=_TEXT),
    ),
)
_METADATA: Final = _define_object(
    """annotations creationTimestamp deletionGracePeriodSeconds deletionTimestamp finalizers
    generateName generation labels managedFields name namespace ownerReferences resourceVersion
    selfLink uid"""
)


def check_pod_spec(pod: Fields) -> None:
    """Raise `BadManifest` if the `spec` of a pod or pod template has invalid or unknown fields."""
    _POD_SPEC(pod, "spec")
    if not pod.get_object("spec").list_objects("containers"):
        raise pod.build_error("spec.containers", "is missing: add at least one container")


def check_metadata(item: Fields) -> None:
    """Raise `BadManifest` if the `metadata` of an object or template has unknown fields."""
    _METADATA(item, "metadata")


def get_pod_template(parent: Fields, key: str = "template") -> Fields:
    """Return a required pod template, after checking its fields."""
    template = parent.get_object(key, required=True)
    template.refuse_unknown_fields(("metadata", "spec"))
    check_metadata(template)
    check_pod_spec(template)
    return template
