"""The objects that run `mcs cert-controller`, which holds permissions that agents must not have."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.admission.registration import WEBHOOK
from mcs.deployment.permissions import (
    ADMISSION_GROUP,
    AGENT_APP,
    WEBHOOK_SECRET,
    Permission,
    PermissionScope,
)
from mcs.deployment.protection import (
    build_network_policy,
)
from mcs.deployment.rbac import (
    CERT_CONTROLLER,
    build_account_subject,
    build_role_with_binding,
    build_rule,
)
from mcs.deployment.workloads import DeploymentSettings, build_deployment, build_service_account
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.nodes.serving_certificates import APPROVED_SIGNERS, SIGNING_REQUESTS
from mcs.settings import SOURCE

_WEBHOOK_PERMISSIONS: Final = (
    # No admission policy can limit this permission to the CA bundle, because the API server exempts
    # webhook configurations from admission policies.
    Permission(
        PermissionScope.CLUSTER,
        ["mutatingwebhookconfigurations"],
        ["get", "patch"],
        "register the webhooks",
        group=ADMISSION_GROUP,
        names=[WEBHOOK],
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        ["secrets"],
        ["get", "patch"],
        "renew the webhook certificate",
        names=[WEBHOOK_SECRET],
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE, ["secrets"], ["create"], "store the first certificate"
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        ["deployments"],
        ["get"],
        "wait for a rollout of the agents before changing their webhooks",
        group="apps",
        names=[AGENT_APP],
    ),
)
_APPROVAL_PERMISSIONS: Final = (
    Permission(
        PermissionScope.CLUSTER,
        [SIGNING_REQUESTS.plural],
        ["list", "watch"],
        "find the certificate requests of agents",
        group=SIGNING_REQUESTS.group,
    ),
    Permission(
        PermissionScope.CLUSTER,
        [f"{SIGNING_REQUESTS.plural}/approval"],
        ["patch"],
        "approve or deny a request",
        group=SIGNING_REQUESTS.group,
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["signers"],
        ["approve"],
        "decide about requests for serving certificates, but not for client certificates",
        group=SIGNING_REQUESTS.group,
        names=APPROVED_SIGNERS,
    ),
    Permission(PermissionScope.OWN_NAMESPACE, ["pods"], ["get"], "read the address of an agent"),
)


def build_cert_controller_objects(
    settings: DeploymentSettings,
    roles: Sequence[str],
    environment: dict[str, str],
    *,
    own_certificate: bool,
) -> list[Json]:
    """Build the objects that run the cert-controller, or nothing if the cluster needs none.

    Args:
        settings: The options that all Deployments share.
        roles: The roles of the cluster. A source needs certificates for its virtual nodes.
        environment: The environment variables that name the cluster and its roles.
        own_certificate: Whether the cert-controller manages the webhook certificate.
    """
    permissions = [
        *(_WEBHOOK_PERMISSIONS if own_certificate else ()),
        *(_APPROVAL_PERMISSIONS if SOURCE in roles else ()),
    ]
    if not permissions:
        return []
    if not own_certificate:
        environment = {**environment, "MCS_FOREIGN_CERTIFICATE": "true"}
    settings = msgspec.structs.replace(settings, replicas=1, nats="", nats_secret="")
    namespace = settings.namespace
    account = build_account_subject(CERT_CONTROLLER, namespace)

    def build_role(scope: PermissionScope, within: str = "") -> list[Json]:
        rules = [build_rule(each) for each in permissions if each.scope is scope]
        return build_role_with_binding(CERT_CONTROLLER, rules, account, within=within)

    return [
        build_service_account(namespace, CERT_CONTROLLER),
        *build_role(PermissionScope.CLUSTER),
        *build_role(PermissionScope.OWN_NAMESPACE, namespace),
        build_deployment(CERT_CONTROLLER, settings, "cert-controller", environment, None),
        build_network_policy(CERT_CONTROLLER, settings),
    ]
