"""The values that admission in the source added to a pod on behalf of its ServiceAccount.

These are the account's image pull secrets, and the variables with which the webhooks of AWS and
Azure name the account's cloud role. They belong to the delegate only if it keeps that account, so
the source lists them next to the pod's spec.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import CamelCaseStruct
from mcs.kubernetes.pods.managed_fields import format_item_key, get_container_fields

ADMITTED_IDENTITY: Final = "admittedIdentity"
"""The key of the `AdmittedIdentity` in the JSON of the user's pod."""
AZURE_WEBHOOK_LABEL: Final = "azure.workload.identity/use"
"""The pod label that makes Azure's webhook add its variables and its token volume."""


class _CloudWebhook(NamedTuple):
    """A webhook that gives pods the cloud role of their ServiceAccount.

    Neither webhook replaces a variable that a container already has.

    Attributes:
        account_annotation: The annotation of the ServiceAccount that names the role.
        role_variable: The variable that names the role.
        other_variables: The other variables that the webhook adds.
    """

    account_annotation: str
    role_variable: str
    other_variables: tuple[str, ...]


_WEBHOOKS: Final = (
    _CloudWebhook(
        "eks.amazonaws.com/role-arn",
        "AWS_ROLE_ARN",
        (
            "AWS_WEB_IDENTITY_TOKEN_FILE",
            "AWS_STS_REGIONAL_ENDPOINTS",
            "AWS_REGION",
            "AWS_DEFAULT_REGION",
        ),
    ),
    _CloudWebhook(
        "azure.workload.identity/client-id",
        "AZURE_CLIENT_ID",
        ("AZURE_TENANT_ID", "AZURE_FEDERATED_TOKEN_FILE", "AZURE_AUTHORITY_HOST"),
    ),
)
_VARIABLES: Final = frozenset(
    name for webhook in _WEBHOOKS for name in (webhook.role_variable, *webhook.other_variables)
)
_OPENSHIFT_PULL_SECRET: Final = re.compile(r"-dockercfg-[bcdfghjklmnpqrstvwxz2456789]{5}\Z")
"""The name of the Secret that OpenShift generates for the registry inside the cluster.

The password is a token of the ServiceAccount, which is not bound to a pod and may never expire.
"""
_CONTAINERS: Final = ("containers", "initContainers")


class AdmittedIdentity(CamelCaseStruct, frozen=True, kw_only=True):
    """The values that admission in the source added for a pod's ServiceAccount.

    Attributes:
        pull_secrets: The names of the account's image pull secrets.
        variables: The names of the cloud variables that webhooks added, by container.
    """

    pull_secrets: tuple[str, ...] = ()
    variables: dict[str, tuple[str, ...]] = {}


def find_admitted_identity(spec: Json, written: Json) -> AdmittedIdentity | None:
    """Return the values in a proxy's spec that admission added for its ServiceAccount, or None.

    Args:
        spec: The spec as the API server stores it.
        written: The fields that clients wrote, in the format of `managedFields`. If this is empty,
            every value counts as the user's.
    """
    if not written:
        return None
    secrets = list_admitted_pull_secrets(spec, written)
    variables = {}
    for kind in _CONTAINERS:
        for container in get_list(spec, kind):
            names = [n for item in get_list(container, "env") if (n := item["name"]) in _VARIABLES]
            if names:
                fields = get_container_fields(written, kind, container)
                declared = get_dict(fields, "f:env")
                if added := tuple(
                    str(name) for name in names if format_item_key(name) not in declared
                ):
                    variables[str(container["name"])] = added
    if not secrets and not variables:
        return None
    return AdmittedIdentity(pull_secrets=secrets, variables=variables)


def list_admitted_pull_secrets(spec: Json, written: Json) -> tuple[str, ...]:
    """Return the names of the image pull secrets that admission added to a pod.

    OpenShift's secret for its internal registry is omitted, because it contains a ServiceAccount
    token that must not leave the cluster.
    """
    secrets = () if "f:imagePullSecrets" in written else get_list(spec, "imagePullSecrets")
    names = (str(item["name"]) for item in secrets if item.get("name"))
    return tuple(name for name in names if not _OPENSHIFT_PULL_SECRET.search(name))


def remove_source_cloud_roles(
    spec: Json, admitted: AdmittedIdentity, account_annotations: Mapping[str, str]
) -> list[str]:
    """Remove the source's cloud roles from a delegate whose account in the target has its own.

    The target's webhook then adds the target's role. Without such a role, the variables stay,
    because the source's role may trust the tokens of both clusters.

    Args:
        spec: The spec of the delegate, which is changed in place.
        admitted: The values that admission in the source added.
        account_annotations: The annotations of the delegate's ServiceAccount in the target.

    Returns:
        The names of the variables that still name a role of the source.
    """
    remaining: dict[str, None] = {}
    for kind in _CONTAINERS:
        for container in get_list(spec, kind):
            added = admitted.variables.get(str(container.get("name")), ())
            for webhook in (item for item in _WEBHOOKS if item.role_variable in added):
                if not account_annotations.get(webhook.account_annotation):
                    remaining[webhook.role_variable] = None
                    continue
                removed = {webhook.role_variable, *webhook.other_variables}.intersection(added)
                variables = get_list(container, "env")
                container["env"] = [item for item in variables if item.get("name") not in removed]
    return list(remaining)
