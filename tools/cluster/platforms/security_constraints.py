"""The security context constraints (SCCs) of OpenShift, and the IDs that it gives to namespaces.

Only four SCCs are imitated, and only their rules for IDs, privileges and access to the host.
OpenShift exempts the namespace `default`, but this imitation does not, because most tests use it.

Sources:
    https://github.com/openshift/apiserver-library-go/blob/0e80bc3d2/pkg/securitycontextconstraints/sccadmission/admission.go
    https://github.com/openshift/apiserver-library-go/blob/1a630ad7e/pkg/securitycontextconstraints/sccmatching/provider.go
    https://github.com/openshift/cluster-kube-apiserver-operator/tree/05211dd6f/bindata/bootkube/scc-manifests
"""

import copy
import itertools

from tools.cluster.api import Object
from tools.cluster.platforms.rules import AdmissionRule, ControllerRule, ImitatedCluster, Refusal

UID_RANGE = "openshift.io/sa.scc.uid-range"
_LEVEL = "openshift.io/sa.scc.mcs"
_RANGE_SIZE = 10_000
_RESTRICTED = "restricted-v2"
# OpenShift tries `anyuid` first because of its priority, and then the most restrictive SCC.
_CONSTRAINTS = ("anyuid", _RESTRICTED, "nonroot-v2", "privileged")
_allocations = itertools.count(1)


async def _allocate_ids(cluster: ImitatedCluster, namespace: Object) -> None:
    metadata = namespace["metadata"]
    if UID_RANGE in metadata.get("annotations", {}):
        return
    number = 100 * cluster.index + next(_allocations)
    ids = f"{1_000_000_000 + number * _RANGE_SIZE}/{_RANGE_SIZE}"
    annotations = {
        UID_RANGE: ids,
        "openshift.io/sa.scc.supplemental-groups": ids,
        _LEVEL: f"s0:c{number},c0",
    }
    patch = {"resourceVersion": metadata["resourceVersion"], "annotations": annotations}
    await cluster.api.merge(f"/api/v1/namespaces/{metadata['name']}", {"metadata": patch})


async def _admit_pod(cluster: ImitatedCluster, request: Object) -> None:
    pod, old = request["object"], request["oldObject"]
    if old and _select_checked_fields(old) == _select_checked_fields(pod):
        return
    namespace = await cluster.api.wait(
        f"/api/v1/namespaces/{request['namespace']}",
        lambda found: UID_RANGE in found["metadata"].get("annotations", {}),
    )
    annotations = pod["metadata"].setdefault("annotations", {})
    required, problems = annotations.get("openshift.io/required-scc"), []
    for name in [required] if required else _CONSTRAINTS:
        spec = copy.deepcopy(pod["spec"])
        try:
            _require(await _may_use(cluster, request, name), "not granted")
            _apply_constraint(name, spec, namespace["metadata"]["annotations"])
            _require(not old or spec == pod["spec"], "it would change an existing pod")
        except Refusal as refusal:
            problems.append(f"{name}: {refusal}")
            continue
        pod["spec"] = spec
        if not old:
            annotations["openshift.io/scc"] = name
        return
    raise Refusal(f"unable to validate against any security context constraint: {problems}")


def _select_checked_fields(pod: Object) -> tuple[object, ...]:
    return pod["spec"], pod["metadata"].get("labels"), pod["metadata"].get("annotations")


async def _may_use(cluster: ImitatedCluster, request: Object, name: str) -> bool:
    """Return whether the sender of the request or the pod's ServiceAccount may use an SCC."""
    if name == _RESTRICTED:
        return True
    namespace, account_name = request["namespace"], request["object"]["spec"]["serviceAccountName"]
    account = {
        "username": f"system:serviceaccount:{namespace}:{account_name}",
        "groups": ["system:serviceaccounts", f"system:serviceaccounts:{namespace}"],
    }
    resource = {"group": "security.openshift.io", "resource": "securitycontextconstraints"}
    for user in request["userInfo"], account:
        if await cluster.is_allowed(user, verb="use", namespace=namespace, name=name, **resource):
            return True
    return False


def _apply_constraint(name: str, spec: Object, allocation: Object) -> None:
    """Add the defaults of an SCC to a pod spec, and raise `Refusal` if the spec violates it."""
    if name == "privileged":
        return
    first_id, level = int(allocation[UID_RANGE].partition("/")[0]), {"level": allocation[_LEVEL]}
    _require(not any(map(spec.get, ("hostNetwork", "hostPID", "hostIPC"))), "uses the host")
    _require(all("hostPath" not in each for each in spec.get("volumes", ())), "has a hostPath")
    shared = spec.setdefault("securityContext", {})
    _require_default(shared, "seLinuxOptions", level)
    if name == _RESTRICTED:
        _require_default(shared, "fsGroup", first_id)
    if name != "anyuid":
        _require_default(shared, "seccompProfile", {"type": "RuntimeDefault"})
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        own = container.setdefault("securityContext", {})
        _require(not own.get("privileged"), "is privileged")
        _require(own.get("seLinuxOptions", level) == level, f"seLinuxOptions must be {level}")
        capabilities = own.setdefault("capabilities", {})
        dropped = "MKNOD" if name == "anyuid" else "ALL"
        capabilities["drop"] = sorted({*capabilities.get("drop", ()), dropped})
        if name == "anyuid":
            _require(not capabilities.get("add"), "adds capabilities")
            _require("seccompProfile" not in shared | own, "has a seccomp profile")
            continue
        _require(set(capabilities.get("add", ())) <= {"NET_BIND_SERVICE"}, "adds capabilities")
        _require_default(own, "allowPrivilegeEscalation", value=False)
        _apply_user(shared, own, first_id if name == _RESTRICTED else None)


def _apply_user(shared: Object, own: Object, first_id: int | None) -> None:
    """Require a user from the range that starts at `first_id`, or any user but root if None."""
    if first_id is not None:
        if "runAsUser" not in shared:
            own.setdefault("runAsUser", first_id)
        offset = (shared | own)["runAsUser"] - first_id
        _require(0 <= offset < _RANGE_SIZE, f"runAsUser must be in {first_id}/{_RANGE_SIZE}")
    _require((shared | own).get("runAsUser") != 0, "runs as root")
    if "runAsNonRoot" not in shared:
        own.setdefault("runAsNonRoot", True)


def _require_default(context: Object, key: str, value: object) -> None:
    _require(context.setdefault(key, value) == value, f"{key} must be {value}")


def _require(condition: object, problem: str) -> None:
    if not condition:
        raise Refusal(problem)


ID_ALLOCATION = ControllerRule("/api/v1/namespaces", _allocate_ids)
ADMISSION = AdmissionRule(admit=_admit_pod, resources=("pods",), reinvoked=True)
