"""Ways to make a target reject a delegate, each with the expected message of its API server."""

from mcs.names import OPEN_NAMESPACE
from tests.control_planes.pods import path, plain
from tools.cluster.api import ApiError
from tools.polling import eventually

OPTED_IN = OPEN_NAMESPACE


async def over_quota(target, namespace):
    await target.apply([named(namespace, **OPTED_IN), quota(namespace)])
    await refused(target, namespace, "exceeded quota")


async def forbidden(target, namespace):
    labels = OPTED_IN | {"pod-security.kubernetes.io/enforce": "restricted"}
    await target.apply(named(namespace, **labels))
    await refused(target, namespace, "violates PodSecurity")


async def against_a_policy(target, namespace):
    await target.apply([named(namespace, **OPTED_IN), *policy(namespace)])
    await refused(target, namespace, "no pods here")


async def name_taken(target, namespace):
    await target.apply(named(namespace, **OPTED_IN))
    await target.api.wait(f"/api/v1/namespaces/{namespace}/serviceaccounts/default", lambda _: True)
    await target.apply(plain(f"c1-{namespace}-p", namespace))


async def refused(target, namespace, words):
    """Wait until pods are rejected with this message. An API server needs a moment to apply a new
    policy or quota, and rejects pods of a new namespace for its missing service account at first.
    """

    async def so():
        try:
            await target.api.create(f"{path(namespace)}?dryRun=All", plain("dry", namespace))
        except ApiError as error:
            return words in str(error)
        return False

    await eventually(so, what=f"a rejection with {words!r}")


def named(namespace, **labels):
    metadata = {"name": namespace, "labels": labels}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def quota(namespace):
    metadata = {"name": "none", "namespace": namespace}
    spec = {"hard": {"pods": "0"}}
    return {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": spec}


def policy(namespace):
    """An admission policy that rejects all pods of this namespace."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"]}
    only = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
    common = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": namespace}}
    yield common | {
        "kind": "ValidatingAdmissionPolicy",
        "spec": {
            "matchConstraints": {"resourceRules": [rule | {"resources": ["pods"]}]},
            "validations": [{"expression": "false", "message": "no pods here"}],
        },
    }
    yield common | {
        "kind": "ValidatingAdmissionPolicyBinding",
        "spec": {
            "policyName": namespace,
            "validationActions": ["Deny"],
            "matchResources": {"namespaceSelector": only},
        },
    }


REJECTIONS = {
    "QuotaExceeded": (over_quota, "exceeded quota: none, requested: pods=1"),
    "Forbidden": (forbidden, 'violates PodSecurity "restricted:latest"'),
    "Invalid": (against_a_policy, "no pods here"),
    "NameTaken": (name_taken, "already exists, and is not a delegate of mcs"),
}
