"""The objects that run the relay of a cluster, and the namespace for its stand-in pods."""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from mcs.admission.relay_policies import build_relay_policies
from mcs.deployment.permissions import PermissionScope
from mcs.deployment.protection import (
    build_disruption_budget,
    build_network_policy,
    build_stand_in_network_policy,
)
from mcs.deployment.rbac import build_account_subject, build_role_with_binding, build_rule
from mcs.deployment.relay_permissions import RELAY_PERMISSIONS
from mcs.deployment.stand_in_priority import build_stand_in_priority_objects
from mcs.deployment.workloads import (
    DeploymentSettings,
    build_deployment,
    build_restricted_namespace,
    build_service,
    build_service_account,
    build_service_monitor_objects,
)
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.nodes.virtual_nodes import LEASE_NAMESPACE
from mcs.names import (
    ALIAS_PORTS,
    RELAY_APP,
    REPLICA_PORT,
    STAND_IN_PORT,
    Keys,
    format_stand_in_namespace,
)
from mcs.networking.alias_services import DNS_SERVER_LABELS, RELAY_SELECTOR_LABELS
from mcs.settings import SOURCE


def build_relay_objects(
    settings: DeploymentSettings, roles: Sequence[str], environment: dict[str, str]
) -> list[Json]:
    """Build the objects that run `mcs relay`.

    Args:
        settings: The options that all Deployments share.
        roles: The roles of the cluster: source, target or both.
        environment: The environment variables that name the cluster and its roles.
    """
    namespace = settings.namespace
    for_stand_ins = [
        build_restricted_namespace(format_stand_in_namespace(namespace)),
        # The policies precede the RBAC objects, so that the relay's writes are always restricted.
        *build_relay_policies(namespace, Keys(settings.domain)),
        build_stand_in_network_policy(settings),
        *build_stand_in_priority_objects(format_stand_in_namespace(namespace)),
        build_service(RELAY_APP, namespace, {"stand-ins": (STAND_IN_PORT, STAND_IN_PORT)}),
    ]
    deployment = build_deployment(RELAY_APP, settings, "relay", environment, None)
    template = get_dict(get_dict(deployment, "spec"), "template")
    get_dict(get_dict(template, "metadata"), "labels").update(
        RELAY_SELECTOR_LABELS | DNS_SERVER_LABELS
    )
    _leave_grace_period_to_operator(get_dict(template, "spec"))
    return [
        *(for_stand_ins if SOURCE in roles else []),
        build_service_account(namespace, RELAY_APP),
        *_build_rbac(namespace, roles),
        deployment,
        build_disruption_budget(RELAY_APP, namespace),
        # The relay itself checks the address of each client, so any client may connect.
        build_network_policy(
            RELAY_APP, settings, STAND_IN_PORT, open_ports=ALIAS_PORTS, replica_port=REPLICA_PORT
        ),
        *build_service_monitor_objects(RELAY_APP, settings),
    ]


def _build_rbac(namespace: str, roles: Sequence[str]) -> list[Json]:
    account = build_account_subject(RELAY_APP, namespace)
    needed = [each for each in RELAY_PERMISSIONS if {*each.roles} <= {*roles}]
    scopes = {
        PermissionScope.CLUSTER: "",
        PermissionScope.OWN_NAMESPACE: namespace,
        PermissionScope.NODE_LEASES: LEASE_NAMESPACE,
    }
    objects: list[Json] = []
    for scope, within in scopes.items():
        if rules := [build_rule(each) for each in needed if each.scope is scope]:
            objects += build_role_with_binding(RELAY_APP, rules, account, within=within)
    return objects


def _leave_grace_period_to_operator(pod: Json) -> None:
    """Move the grace period from the pod to its probes.

    The pod's grace period is the time for which the relay drains. If the manifest lacks the field,
    an operator's value survives upgrades. A relay that hangs must still be killed soon.
    """
    field = "terminationGracePeriodSeconds"
    seconds, [container] = pod.pop(field), cast("list[Json]", pod["containers"])
    for probe in "startupProbe", "livenessProbe":
        get_dict(container, probe)[field] = seconds
