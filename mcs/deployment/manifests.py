"""The output of ``mcs manifests``: YAML for ``kubectl apply``."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final, cast

import msgspec
import yaml

from mcs.deployment.delegate_sets import delegate_set_definition
from mcs.deployment.protection import disruption_budget, network_policy
from mcs.deployment.rbac import CERT_CONTROLLER, ROLES, agent_rbac, cert_controller_rbac
from mcs.deployment.results import result_objects
from mcs.deployment.rights import AGENT, SECRET
from mcs.deployment.workloads import (
    DeploymentSettings,
    deployment,
    monitoring,
    namespace_and_service_account,
    service,
    service_account,
)
from mcs.kubernetes.admission.agent_policies import agent_policies
from mcs.kubernetes.admission.annotation_policies import (
    ANNOTATIONS_POLICY,
    BINDINGS_POLICY,
    annotations_policy,
    bindings_policy,
)
from mcs.kubernetes.admission.change_policy import CHANGES_POLICY, changes_policy
from mcs.kubernetes.admission.fallback_policy import fallback_policy
from mcs.kubernetes.admission.gate_policies import (
    GATE_POLICY,
    GATE_WARNING_POLICY,
    gate_policy,
    gate_warning_policy,
)
from mcs.kubernetes.admission.policies import (
    DELEGATES_POLICY,
    NODES_POLICY,
    PROXIES_POLICY,
    delegates_policy,
    nodes_policy,
    policy_binding,
    proxies_policy,
)
from mcs.kubernetes.admission.registration import ANSWERS, Service, webhook_configuration
from mcs.kubernetes.json_data import Json
from mcs.names import Keys
from mcs.settings import SOURCE, TARGET

SCHEDULER: Final = "mcs-scheduler"
UI: Final = "mcs-ui"
WEBHOOK_PORT: Final = 9443


def agent_manifests(settings: DeploymentSettings, *, cluster: str, **more: Any) -> str:
    """``agent_objects`` as YAML."""
    return to_yaml(agent_objects(settings, cluster=cluster, **more))


def agent_objects(
    settings: DeploymentSettings,
    *,
    cluster: str,
    own_certificate: bool = True,
    roles: Sequence[str] = ROLES,
    api_servers: Sequence[str] = (),
    refuse_while_away: bool = False,
) -> list[Json]:
    """Everything that a cluster with these roles needs.

    ``own_certificate``: `mcs cert-controller` keeps the webhooks' certificate, not cert-manager.
    ``api_servers``: the only addresses that may reach the webhooks, as CIDRs; none: no limit.
    ``refuse_while_away``: refuse elected pods that may run in the cluster while no agent answers.
    """
    namespace = settings.namespace
    environment = {"MCS_NAMESPACE": namespace}
    if len(roles) == 1:
        environment[f"MCS_{roles[0].upper()}"] = "true"
    environment["MCS_CLUSTER"] = cluster
    if refuse_while_away:
        environment["MCS_REFUSE_WHILE_AWAY"] = "true"
    agent = {**environment, "MCS_FOREIGN_CERTIFICATE": "true"}
    agents = deployment(AGENT, settings, "agent", agent, WEBHOOK_PORT)
    template = cast(Json, cast(Json, agents["spec"])["template"])
    cast(Json, template["metadata"])["annotations"] = {**ANSWERS}
    keys = Keys(settings.domain)
    return [
        *namespace_and_service_account(namespace, AGENT),
        *([delegate_set_definition(keys)] if TARGET in roles else []),
        *agent_rbac(namespace, keys, roles),
        service(AGENT, namespace, {"webhook": (443, WEBHOOK_PORT)}),
        *_policies(namespace, keys),
        _webhooks(
            *(namespace, keys, roles),
            "" if refuse_while_away else cluster,
            own_certificate=own_certificate,
        ),
        *(_cert_controller(settings, environment) if own_certificate else []),
        agents,
        disruption_budget(AGENT, namespace),
        network_policy(AGENT, namespace, WEBHOOK_PORT, api_servers, kubelets=True),
        *monitoring(AGENT, settings),
    ]


def scheduler_manifests(settings: DeploymentSettings) -> str:
    """``scheduler_objects`` as YAML."""
    return to_yaml(scheduler_objects(settings))


def scheduler_objects(settings: DeploymentSettings) -> list[Json]:
    """The scheduler, which needs no access to Kubernetes."""
    return [
        *namespace_and_service_account(settings.namespace, SCHEDULER),
        deployment(SCHEDULER, settings, "scheduler", {}, None),
        disruption_budget(SCHEDULER, settings.namespace),
        network_policy(SCHEDULER, settings.namespace),
        *monitoring(SCHEDULER, settings),
    ]


def ui_objects(settings: DeploymentSettings) -> list[Json]:
    """The page. It listens on loopback, so the API server decides who reaches it, by their right to
    forward ports of pods.
    """
    settings = msgspec.structs.replace(settings, replicas=1)
    return [
        *namespace_and_service_account(settings.namespace, UI),
        deployment(UI, settings, "ui", {}, None),
        network_policy(UI, settings.namespace),
        *monitoring(UI, settings),
    ]


def result_manifests(namespaces: Sequence[str], *, definitions: bool = True) -> str:
    """What a target needs for results, as YAML (see ``mcs.deployment.results``)."""
    return to_yaml(result_objects(namespaces, definitions=definitions))


def _cert_controller(settings: DeploymentSettings, environment: dict[str, str]) -> list[Json]:
    """The process that may change the webhooks' certificate and registration."""
    settings = msgspec.structs.replace(settings, replicas=1, nats="", nats_secret="")
    return [
        service_account(settings.namespace, CERT_CONTROLLER),
        *cert_controller_rbac(settings.namespace),
        deployment(CERT_CONTROLLER, settings, "cert-controller", environment, None),
        network_policy(CERT_CONTROLLER, settings.namespace),
    ]


def _webhooks(
    namespace: str, keys: Keys, roles: Sequence[str], cluster: str, *, own_certificate: bool
) -> Json:
    """The webhooks. The cert-controller adds the CA bundle and secret paths, or cert-manager the CA
    bundle; what is applied again must keep them.
    """
    at = Service(namespace=namespace, name=AGENT)
    target = TARGET in roles
    made = webhook_configuration(
        *(at, b"", keys),
        source=SOURCE in roles,
        target=target,
        home=cluster if target else "",
    )
    for each in cast(list[Json], made["webhooks"]):
        client = cast(Json, each["clientConfig"])
        client.pop("caBundle")
        if own_certificate:
            cast(Json, client["service"]).pop("path")
    if not own_certificate:
        injected = {"cert-manager.io/inject-ca-from": f"{namespace}/{SECRET}"}
        cast(Json, made["metadata"])["annotations"] = injected
    return made


def _policies(namespace: str, keys: Keys) -> list[Json]:
    """The admission policies, the same for all roles: a cluster may get another one."""
    user = f"system:serviceaccount:{namespace}:{AGENT}"
    return [
        proxies_policy(),
        policy_binding(PROXIES_POLICY),
        delegates_policy(user, keys),
        policy_binding(DELEGATES_POLICY),
        nodes_policy(),
        policy_binding(NODES_POLICY),
        changes_policy(keys),
        policy_binding(CHANGES_POLICY),
        annotations_policy(user, keys),
        policy_binding(ANNOTATIONS_POLICY),
        bindings_policy(user, keys),
        policy_binding(BINDINGS_POLICY),
        gate_policy(user, keys),
        policy_binding(GATE_POLICY),
        gate_warning_policy(keys),
        policy_binding(GATE_WARNING_POLICY, "Warn"),
        *fallback_policy(keys),
        *agent_policies(namespace, user, keys),
    ]


class _Dumper(yaml.SafeDumper):
    """Writes shared values in full, without YAML anchors."""

    def ignore_aliases(self, _data: object) -> bool:
        """Always."""
        return True


def to_yaml(objects: Iterable[Json]) -> str:
    """Objects as YAML for ``kubectl apply``."""
    return yaml.dump_all(objects, Dumper=_Dumper, explicit_start=True, sort_keys=False, width=100)
