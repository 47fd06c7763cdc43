"""ValidatingAdmissionPolicies that restrict the agent, to limit the damage of a stolen token.

RBAC cannot restrict writes to namespaces with a label, or to the pods and nodes of mcs, so these
policies do. They apply only to requests of the agent. Reads are not subject to admission, so only
RBAC restricts them (see `mcs.deployment.rbac`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, cast

from mcs.admission.claim_election import ELECTED_BY_CLAIM
from mcs.admission.hold_policy import build_cel_changes_only_hold_list, build_cel_is_held
from mcs.admission.namespace_policies import CEL_IS_TEMPLATE_OBJECT
from mcs.admission.not_elected import NOT_ELECTED
from mcs.admission.policies import (
    NOT_OPTED_IN_SELECTOR,
    build_admission_policy,
    build_cel_annotation_value,
    build_cel_has_annotation,
    build_cel_is_elected,
    build_cel_is_gated,
    build_cel_label_value,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.admission.service_policy import build_cel_is_own_service, build_cel_is_own_slice
from mcs.admission.stand_in_policy import build_cel_allows_stand_in_write
from mcs.kubernetes.consent import OPEN_ALL
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.nodes.serving_certificates import SERVING_USAGES, SIGNING_REQUESTS
from mcs.kubernetes.nodes.virtual_nodes import LEASE_NAMESPACE
from mcs.kubernetes.pods.identity import MAX_TOKEN_LIFETIME_S
from mcs.kubernetes.volumes.locations import NAME_PREFIX
from mcs.names import (
    EXEC_ROLE,
    NAMESPACE_ENABLED,
    NAMESPACE_LABEL,
    PROVIDER,
    RELAY_APP,
    SCHEDULER_NAME,
    TARGET_LABELS,
    VIRTUAL_NODE_PREFIX,
    VIRTUAL_NODE_TAINT,
    Keys,
    format_stand_in_namespace,
)
from mcs.networking.dns_zones import ZONE_PREFIX
from mcs.networking.gateway_slices import ENDPOINT_SLICES
from mcs.networking.stand_ins import STAND_IN_CONTAINER

AGENT_NODES_POLICY: Final = "mcs-agent-nodes"
_CERTIFICATES_POLICY: Final = "mcs-agent-certificates"
_OWN_PODS_POLICY: Final = "mcs-agent-own-pods"
AGENT_SOURCE_POLICIES: Final = (AGENT_NODES_POLICY, _CERTIFICATES_POLICY, _OWN_PODS_POLICY)
"""The policies that only a cluster with virtual nodes needs."""
COPIES_ROLE: Final = "mcs-copies"
"""The ClusterRole that the agent binds to itself in each namespace that opted in."""

_WRITE_OPERATIONS: Final = ("CREATE", "UPDATE", "DELETE")
_CREATED: Final = "request.operation == 'CREATE'"
_DELETED: Final = "request.operation == 'DELETE'"
_OPTED_IN: Final = (
    f"{build_cel_label_value('namespaceObject', NAMESPACE_LABEL)} == {quote_cel(NAMESPACE_ENABLED)}"
)
_PREFIX: Final = quote_cel(VIRTUAL_NODE_PREFIX)
_RBAC: Final = "rbac.authorization.k8s.io"
_DAEMON_SET_LABEL: Final = "pod-template-generation"
"""A label that only DaemonSet pods have."""


def build_agent_policies(namespace: str, user: str, keys: Keys) -> list[Json]:
    """Build the policies and bindings that restrict the agent.

    Args:
        namespace: The namespace in which the agent runs.
        user: The user name of the agent's service account.
        keys: The annotation and label keys of mcs.
    """
    return [
        *_build_restriction(
            "mcs-agent-pods",
            user,
            [
                build_resource_rule(_WRITE_OPERATIONS, ["pods"]),
                build_resource_rule(["UPDATE"], ["pods/status"]),
            ],
            f"request.namespace == {quote_cel(format_stand_in_namespace(namespace))} ? "
            f"({build_cel_allows_stand_in_write(namespace, keys)}) : "
            f"({_cel_allows_pod_write(namespace, keys)})",
            "create only delegates, in namespaces that opted in, and stand-in pods. "
            "It may change only these pods, elected pods and pods on virtual nodes",
        ),
        *_build_restriction(
            "mcs-agent-bindings",
            user,
            [build_resource_rule(["CREATE"], ["pods/binding"])],
            f"object.target.name.startsWith({_PREFIX}) && ({_OPTED_IN} || "
            f"{build_cel_label_value('object', VIRTUAL_NODE_TAINT)} == {quote_cel(PROVIDER)})",
            "bind pods only to virtual nodes, in namespaces that opted in",
        ),
        *_build_daemon_pod_policy(user),
        *_build_adoption_policy(user, keys),
        *_build_delegate_change_policy(namespace, user, keys),
        *_build_restriction(
            "mcs-agent-evictions",
            user,
            [build_resource_rule(["CREATE"], ["pods/eviction"])],
            _OPTED_IN,
            f"evict pods only in namespaces with the label {NAMESPACE_LABEL}={NAMESPACE_ENABLED}",
        ),
        *_build_restriction(
            "mcs-agent-events",
            user,
            [build_resource_rule(["CREATE", "UPDATE"], ["events"])],
            f"{_OPTED_IN} || object.reason == {quote_cel(NOT_ELECTED)}",
            "write only NotElected Events in namespaces that did not opt in",
        ),
        *_build_restriction(
            AGENT_NODES_POLICY,
            user,
            [build_resource_rule(_WRITE_OPERATIONS, ["nodes", "nodes/status"], scope="Cluster")],
            _cel_allows_node_write(),
            "write only virtual nodes, which must keep their taint and have no allocatable pods",
        ),
        *_build_service_policy(namespace, user, keys),
        *_build_endpoint_slice_policy(user),
        *_build_zone_policy(namespace, user),
        *_build_lease_policy(user),
        *_build_role_binding_policy(namespace, user),
        *_build_token_policies(user),
        *_build_certificate_policies(namespace, user),
        *_build_namespace_update_policy(user, keys),
    ]


def _build_zone_policy(namespace: str, user: str) -> list[Json]:
    """Build the policy that keeps the agent from writing the other ConfigMaps of mcs."""
    return _build_restriction(
        "mcs-agent-dns-zones",
        user,
        [build_resource_rule(_WRITE_OPERATIONS, ["configmaps"])],
        f"({_DELETED} ? oldObject : object).metadata.name.startsWith({quote_cel(ZONE_PREFIX)})",
        f"write only the ConfigMaps named {ZONE_PREFIX}* in its own namespace",
        namespaces={"matchLabels": {"kubernetes.io/metadata.name": namespace}},
    )


def _build_lease_policy(user: str) -> list[Json]:
    """Build the policy that keeps the agent from writing the Leases of real nodes."""
    return _build_restriction(
        "mcs-agent-leases",
        user,
        [build_resource_rule(_WRITE_OPERATIONS, ["leases"], group="coordination.k8s.io")],
        _cel_is_virtual_node(),
        "write only the Leases of virtual nodes in this namespace",
        namespaces={"matchLabels": {"kubernetes.io/metadata.name": LEASE_NAMESPACE}},
    )


def _build_namespace_update_policy(user: str, keys: Keys) -> list[Json]:
    """Build the policy that keeps the agent from enabling a namespace or changing its settings."""
    return _build_restriction(
        "mcs-agent-hold-lists",
        user,
        [build_resource_rule(["UPDATE"], ["namespaces"], scope="Cluster")],
        build_cel_changes_only_hold_list(keys),
        f"change only the label and the annotation {keys.hold_list} of a namespace, and may list "
        "pods only in namespaces that opted in",
    )


def _build_certificate_policies(namespace: str, user: str) -> list[Json]:
    """Build two admission policies that limit which certificates the agent can get.

    The first policy lets the agent request only serving certificates, even if the cluster approves
    every request. The second policy keeps the agent from forging the `podIP` of its own pods, which
    is the only address that the cert-controller approves.
    """
    requests = build_resource_rule(
        ["CREATE"], [SIGNING_REQUESTS.plural], group=SIGNING_REQUESTS.group, scope="Cluster"
    )
    return [
        *_build_restriction(
            _CERTIFICATES_POLICY,
            user,
            [requests],
            f"object.spec.usages.all(u, u in [{', '.join(map(quote_cel, SERVING_USAGES))}])",
            "request only serving certificates",
        ),
        *_build_restriction(
            _OWN_PODS_POLICY,
            user,
            [build_resource_rule(["UPDATE"], ["pods/status"])],
            "!request.userInfo.username.endsWith(':' + oldObject.spec.serviceAccountName)",
            "not change the status of its own pods",
            namespaces={"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        ),
    ]


def _build_token_policies(user: str) -> list[Json]:
    """Build the policies that limit the agent to short-lived, pod-bound tokens of lent accounts.

    A TokenRequest does not contain the labels of its ServiceAccount. The parameters of the second
    policy are therefore all ServiceAccounts of the namespace, and it checks the requested one.
    """

    def has_target_label(variable: str, value: str) -> str:
        return (
            f"{variable}.metadata.?labels.orValue({{}}).exists(k, "
            f"k.startsWith({quote_cel(TARGET_LABELS)}) && "
            f"{variable}.metadata.labels[k] == {quote_cel(value)})"
        )

    rules = [build_resource_rule(["CREATE"], ["serviceaccounts/token"])]
    bound = _build_restriction(
        "mcs-agent-tokens",
        user,
        rules,
        "object.spec.?boundObjectRef.?kind.orValue('') == 'Pod' && "
        f"object.spec.expirationSeconds <= {MAX_TOKEN_LIFETIME_S}",
        "request only tokens that are bound to a pod and expire within an hour",
    )
    lent, binding = _build_restriction(
        "mcs-agent-lent-accounts",
        user,
        rules,
        f"params.metadata.name != request.name || {has_target_label('params', NAMESPACE_ENABLED)}"
        f" || {has_target_label('namespaceObject', OPEN_ALL)}",
        f"request tokens only for ServiceAccounts that a {TARGET_LABELS} label lends",
    )
    cast(Json, lent["spec"])["paramKind"] = {"apiVersion": "v1", "kind": "ServiceAccount"}
    cast(Json, binding["spec"])["paramRef"] = {"selector": {}, "parameterNotFoundAction": "Deny"}
    return [*bound, lent, binding]


def _build_delegate_change_policy(namespace: str, user: str, keys: Keys) -> list[Json]:
    """Build the policy that limits which pods the agent may resize or debug."""
    stand_ins = quote_cel(format_stand_in_namespace(namespace))
    return _build_restriction(
        "mcs-agent-delegate-changes",
        user,
        [build_resource_rule(["UPDATE"], ["pods/ephemeralcontainers", "pods/resize"])],
        f"{build_cel_label_value('oldObject', keys.proxy_uid_label)} != '' || "
        f"(request.subResource == 'resize' && request.namespace == {stand_ins} && "
        f"{build_cel_label_value('oldObject', keys.stand_in_label)} != '')",
        "resize only delegates and stand-in pods, and may debug only delegates",
    )


def build_stand_in_image_policy(namespace: str, user: str, image: str) -> list[Json]:
    """Build the policy that lets the agent create stand-in pods only with the image of mcs.

    Admission may rewrite the image, for example to the name in a mirror. The policy therefore also
    allows an image that all pods of the agent and the relay run, because admission has rewritten
    their images too. Those pods are the policy's parameters, and the agent cannot change them.

    This is a separate policy, so that the policies of a cluster without a relay name no image.
    """
    stand_ins = {"kubernetes.io/metadata.name": format_stand_in_namespace(namespace)}
    restriction, binding = _build_restriction(
        "mcs-agent-stand-in-image",
        user,
        [build_resource_rule(["CREATE"], ["pods"])],
        # Other containers need no check, because `mcs-agent-pods` lets only admission add them.
        f"object.spec.containers.all(c, c.name != {quote_cel(STAND_IN_CONTAINER)} || "
        f"c.image == {quote_cel(image)} || "
        "params.spec.containers.exists(p, p.name in ['agent', 'relay'] && p.image == c.image))",
        "create stand-in pods only with the image in the manifests of mcs, or with the image that "
        "all pods of the agent and the relay run. If another tool rewrites image names, pass the "
        "rewritten name as --image",
        namespaces={"matchLabels": stand_ins},
    )
    apps = {"key": "app.kubernetes.io/name", "operator": "In", "values": ["mcs-agent", RELAY_APP]}
    cast(Json, restriction["spec"])["paramKind"] = {"apiVersion": "v1", "kind": "Pod"}
    cast(Json, binding["spec"])["paramRef"] = {
        "namespace": namespace,
        "selector": {"matchExpressions": [apps]},
        "parameterNotFoundAction": "Deny",
    }
    return [restriction, binding]


def _build_endpoint_slice_policy(user: str) -> list[Json]:
    """Build the policy that limits the agent to the slices of its gateway and name Services."""
    return _build_restriction(
        "mcs-agent-endpoints",
        user,
        [
            build_resource_rule(
                _WRITE_OPERATIONS, [ENDPOINT_SLICES.plural], group=ENDPOINT_SLICES.group
            )
        ],
        f"({_CREATED} || {build_cel_is_own_slice('oldObject')}) && "
        f"({_DELETED} || {build_cel_is_own_slice('object')})",
        "write only the EndpointSlices of its gateway and of its name Services",
    )


def _build_restriction(
    name: str,
    user: str,
    rules: Sequence[Json],
    allowed: str,
    message: str,
    *,
    namespaces: Json | None = None,
    objects: Json | None = None,
) -> list[Json]:
    """Build a policy and its binding that refuse the agent's requests unless `allowed` is true.

    `allowed` is a CEL expression, and `message` completes the sentence "the agent may".
    """
    restriction = build_admission_policy(
        name,
        rules=rules,
        conditions={"by-the-agent": f"request.userInfo.username == {quote_cel(user)}"},
        validations=[build_refusing_validation(f"the agent of mcs may {message}", unless=allowed)],
        namespaces=namespaces,
        objects=objects,
    )
    return [restriction, build_policy_binding(name)]


def _cel_allows_pod_write(namespace: str, keys: Keys) -> str:
    """Return a CEL expression that matches the writes to pods that the agent may make.

    The agent may:

    - create delegates in namespaces that opted in, except in its own namespace
    - make any change to a delegate
    - update a gated or local elected pod, except its containers and volumes
    - make the same updates to an elected pod without a node, which the webhook has missed
    - elect a pod without a node that mounts a remote claim (see `_build_adoption_policy`)
    - delete proxies and pods on virtual nodes, and update their status
    """

    def is_delegate(variable: str) -> str:
        return f"{build_cel_label_value(variable, keys.proxy_uid_label)} != ''"

    was_gated = build_cel_is_gated("oldObject")
    placement_key = quote_cel(keys.placement_annotation)
    was_local = f"oldObject.metadata.?annotations[?{placement_key}].orValue('') != ''"
    was_missed = (
        f"({build_cel_is_elected('oldObject.metadata', keys)} || {_cel_elects_by_claim(keys)}) && "
        f"!has(oldObject.spec.nodeName) && {_OPTED_IN}"
    )
    was_held = build_cel_is_held("oldObject", keys)
    same_workload = " && ".join(
        f"object.spec.?{kind}.orValue([]) == oldObject.spec.?{kind}.orValue([])"
        for kind in ("containers", "initContainers", "volumes")
    )
    is_managed = (
        f"oldObject.spec.?schedulerName.orValue('') == {quote_cel(SCHEDULER_NAME)} || "
        f"oldObject.spec.?nodeName.orValue('').startsWith({_PREFIX}) || {was_gated} || "
        f"({was_local} && !has(oldObject.spec.nodeName)) || "
        f"oldObject.spec.?nodeSelector[?{quote_cel(VIRTUAL_NODE_TAINT)}].orValue('') != '' || "
        f"{quote_cel(keys.proxy_finalizer)} in oldObject.metadata.?finalizers.orValue([])"
    )
    created = (
        f"{is_delegate('object')} && {_OPTED_IN} && request.namespace != {quote_cel(namespace)}"
    )
    is_plain_update = "request.operation == 'UPDATE' && request.?subResource.orValue('') == ''"
    return (
        f"{_CREATED} ? {created} : {is_delegate('oldObject')} || "
        f"({is_plain_update} ? ({was_gated} || {was_local} || {was_held} || ({was_missed})) && "
        f"{same_workload} : ({is_managed}))"
    )


def _cel_elects_by_claim(keys: Keys) -> str:
    """Return CEL that matches an update that elects a pod because of a claim that it mounts."""
    return (
        f"!{build_cel_has_annotation('oldObject', keys.elect_annotation)} && "
        f"{build_cel_label_value('object', keys.volume_cluster_label)} != '' && "
        "oldObject.spec.?volumes.orValue([]).exists(v, has(v.persistentVolumeClaim) && "
        f"{build_cel_annotation_value('object', keys.elect_annotation)} == "
        f"{quote_cel(ELECTED_BY_CLAIM)} + v.persistentVolumeClaim.claimName)"
    )


def _build_adoption_policy(user: str, keys: Keys) -> list[Json]:
    """Build the policy that lets the agent elect a pod only if its claim has a placeholder.

    The API server evaluates the policy once for each claim in the namespace. The policy therefore
    selects only pods with the `volume-cluster` label, which `mcs-agent-pods` requires on such pods.
    """
    restriction, binding = _build_restriction(
        "mcs-agent-adoptions",
        user,
        [build_resource_rule(["UPDATE"], ["pods"])],
        f"{build_cel_has_annotation('oldObject', keys.elect_annotation)} || "
        f"{build_cel_annotation_value('object', keys.elect_annotation)} != "
        f"{quote_cel(ELECTED_BY_CLAIM)} + params.metadata.name || "
        f"params.spec.?volumeName.orValue('').startsWith({quote_cel(NAME_PREFIX)})",
        "elect an existing pod only if it mounts a claim whose data is in another cluster",
        objects={"matchExpressions": [{"key": keys.volume_cluster_label, "operator": "Exists"}]},
    )
    claims = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
    cast(Json, restriction["spec"])["paramKind"] = claims
    cast(Json, binding["spec"])["paramRef"] = {"selector": {}, "parameterNotFoundAction": "Allow"}
    return [restriction, binding]


def _build_role_binding_policy(namespace: str, user: str) -> list[Json]:
    """Build the policy that limits the agent's RoleBindings to granting `COPIES_ROLE` to itself.

    The only exception is `EXEC_ROLE`, in a created namespace whose template allows that role.
    """
    return _build_restriction(
        "mcs-agent-roles",
        user,
        [build_resource_rule(["CREATE", "UPDATE"], ["rolebindings"], group=_RBAC)],
        f"{_OPTED_IN} && request.namespace != {quote_cel(namespace)} && "
        f"(object.roleRef.name == {quote_cel(COPIES_ROLE)} || "
        f"(object.roleRef.name == {quote_cel(EXEC_ROLE)} && {CEL_IS_TEMPLATE_OBJECT})) && "
        f"object.subjects.all(s, s.kind == 'User' && s.name == {quote_cel(user)})",
        f"bind only the role {COPIES_ROLE}, only to itself, and only in namespaces with the label "
        f"{NAMESPACE_LABEL}={NAMESPACE_ENABLED}",
    )


def _build_service_policy(namespace: str, user: str, keys: Keys) -> list[Json]:
    """Build the policy that lets the agent write only the Services that stand for a source's."""
    return _build_restriction(
        "mcs-agent-services",
        user,
        [build_resource_rule(_WRITE_OPERATIONS, ["services"])],
        f"({_CREATED} || {build_cel_label_value('oldObject', keys.source_label)} != '') && "
        f"({_DELETED} || ({build_cel_is_own_service(namespace, keys)}))",
        "write only its copies of Services, which must select the delegates of one source cluster, "
        "and its alias Services and name Services",
    )


def _cel_allows_node_write() -> str:
    """Return CEL that matches the writes to a virtual node that leave the node unschedulable."""
    has_taint = (
        f"object.spec.?taints.orValue([]).exists(t, t.key == {quote_cel(VIRTUAL_NODE_TAINT)} && "
        "t.effect == 'NoSchedule')"
    )
    has_no_capacity = "object.status.?allocatable[?'pods'].orValue('0') == '0'"
    return f"({_cel_is_virtual_node()}) && ({_DELETED} || ({has_taint} && {has_no_capacity}))"


def _cel_is_virtual_node() -> str:
    """Return a CEL expression that matches a virtual node or its Lease."""
    has_label = f"{build_cel_label_value('{}', VIRTUAL_NODE_TAINT)} == {quote_cel(PROVIDER)}"
    created = f"object.metadata.name.startsWith({_PREFIX}) && {has_label.replace('{}', 'object')}"
    return f"{_CREATED} ? {created} : {has_label.replace('{}', 'oldObject')}"


def _build_daemon_pod_policy(user: str) -> list[Json]:
    """Build the policy that limits Bindings by the agent to DaemonSet pods in non-mcs namespaces.

    A Binding does not contain its pod. The parameters of the policy are therefore all pods of the
    namespace that are not DaemonSet pods, and none of them may have the Binding's name. The agent
    labels these Bindings, so the policy does not need to check any others.
    """
    restriction, binding = _build_restriction(
        "mcs-agent-daemon-pods",
        user,
        [build_resource_rule(["CREATE"], ["pods/binding"])],
        "params.metadata.name != object.metadata.name",
        "bind only DaemonSet pods in namespaces that did not opt in",
        namespaces=NOT_OPTED_IN_SELECTOR,
        objects={"matchLabels": {VIRTUAL_NODE_TAINT: PROVIDER}},
    )
    cast(Json, restriction["spec"])["paramKind"] = {"apiVersion": "v1", "kind": "Pod"}
    cast(Json, binding["spec"])["paramRef"] = {
        "selector": {"matchExpressions": [{"key": _DAEMON_SET_LABEL, "operator": "DoesNotExist"}]},
        "parameterNotFoundAction": "Allow",
    }
    return [restriction, binding]
