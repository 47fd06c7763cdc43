"""The table of the agent's RBAC permissions, each with its reason and its restrictions.

RBAC restricts a permission to names and namespaces where it can. The admission policies in
`mcs.admission.agent_policies` restrict the remaining permissions.
"""

from __future__ import annotations

from typing import Final

from mcs.admission.agent_policies import COPIES_ROLE
from mcs.admission.registration import WEBHOOK
from mcs.deployment.namespace_permissions import NAMESPACE_PERMISSIONS
from mcs.deployment.permissions import (
    ADMISSION_GROUP,
    AGENT_APP,
    COORDINATION_GROUP,
    RBAC_GROUP,
    WEBHOOK_SECRET,
    Permission,
    PermissionScope,
)
from mcs.deployment.relay_permissions import AGENT_RELAY_PERMISSIONS, CILIUM_PERMISSION
from mcs.deployment.volume_permissions import VOLUME_PERMISSIONS
from mcs.kubernetes.cluster_labels import CLUSTER_PROPERTY_KINDS
from mcs.kubernetes.kinds import CLAIMS, ROLES, SERVICE_ACCOUNTS
from mcs.kubernetes.nodes.karpenter_pools import KARPENTER_POOLS
from mcs.kubernetes.nodes.serving_certificates import SIGNING_REQUESTS
from mcs.kubernetes.nodes.virtual_nodes import AUTHENTICATION_CONFIG_MAP
from mcs.kubernetes.objects.claim_templates import CLAIM_TEMPLATES
from mcs.kubernetes.objects.cluster_profiles import CLUSTER_PROFILES
from mcs.kubernetes.objects.devices import DEVICE_KINDS
from mcs.kubernetes.objects.jobs import JOB_SETS, JOBS
from mcs.kubernetes.objects.referenced_objects import REPORTED_KINDS
from mcs.kubernetes.objects.revisions import CONTROLLER_REVISIONS, REPLICA_SETS
from mcs.kubernetes.objects.task_results import RESULTS_ROLE, TASK_RESULTS
from mcs.kubernetes.objects.tenancy import get_tenancy_policy_kind
from mcs.kubernetes.pods.delegate_sets import get_delegate_set_kind
from mcs.names import Keys
from mcs.networking.gateway_slices import ENDPOINT_SLICES
from mcs.settings import SOURCE, TARGET

_WATCH: Final = ("list", "watch")

# Namespaces (the first reported kind) and Roles are left out, because `PERMISSIONS` has separate
# entries for them.
_REPORTED: Final = [kind for kind in REPORTED_KINDS[1:] if kind is not ROLES]

PERMISSIONS: Final = (
    Permission(
        PermissionScope.CLUSTER,
        ["pods"],
        ["get", *_WATCH],
        "track elected pods and delegates, and compute the free capacity of nodes",
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["pods"],
        ["create"],
        "create delegates",
        "mcs-agent-pods",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["pods"],
        ["patch"],
        "update delegates and elected pods, and elect a pod that mounts a remote claim",
        "mcs-agent-pods, mcs-agent-adoptions",
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["pods"],
        ["delete"],
        "delete delegates, proxies, stand-ins, and DaemonSet pods on virtual nodes",
        "mcs-agent-pods",
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["pods/status"],
        ["patch"],
        "copy delegates' status to proxies, remove finalizers, and set conditions on delegates",
        "mcs-agent-pods",
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["pods/binding"],
        ["create"],
        "bind proxies and DaemonSet pods to virtual nodes",
        "mcs-agent-bindings, mcs-agent-daemon-pods",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["pods/eviction"],
        ["create"],
        "evict a proxy when its delegate is evicted, and the pods of a partly started gang",
        "mcs-agent-evictions",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["events"],
        ["create"],
        "record Events that explain what happens to a pod or claim, or why mcs does not manage it",
        "mcs-agent-events",
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["events"],
        ["patch"],
        "increase the count of a repeated Event",
        "mcs-agent-events",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["events"],
        _WATCH,
        "learn which pods an autoscaler adds a node for, and forward Events to sources",
    ),
    Permission(
        PermissionScope.CLUSTER, ["nodes"], ["get", *_WATCH], "report the capacity of nodes"
    ),
    Permission(
        PermissionScope.CLUSTER,
        [kind.plural for kind in DEVICE_KINDS],
        _WATCH,
        "count the free devices for dynamic resource allocation",
        group=DEVICE_KINDS[0].group,
    ),
    Permission(
        PermissionScope.CLUSTER,
        [CLUSTER_PROPERTY_KINDS[0].plural],
        ["list"],
        "read the cluster labels that pods can select",
        group=CLUSTER_PROPERTY_KINDS[0].group,
    ),
    Permission(
        PermissionScope.CLUSTER,
        [KARPENTER_POOLS.plural],
        ["list"],
        "report how much capacity Karpenter can still add, if Karpenter is installed",
        group=KARPENTER_POOLS.group,
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["nodes"],
        ["create", "patch", "delete"],
        "maintain a virtual node for each target cluster",
        "mcs-agent-nodes",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["nodes/status"],
        ["patch"],
        "mark a virtual node as not ready while its target is unreachable",
        "mcs-agent-nodes",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["namespaces"],
        ["get", *_WATCH],
        "find the namespaces that are enabled for mcs",
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["namespaces"],
        ["patch"],
        "list the held pods on a Namespace that has many of them",
        "mcs-agent-hold-lists",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["services"],
        _WATCH,
        "find Services that select remote pods, and check for name conflicts in the target",
    ),
    *(
        Permission(
            PermissionScope.CLUSTER,
            [kind.plural for kind in _REPORTED if kind.group == group],
            _WATCH,
            "report which objects pods can use, and retry rejected pods when these objects change",
            group=group,
            roles=[TARGET],
        )
        for group in sorted({kind.group for kind in _REPORTED})
    ),
    Permission(
        PermissionScope.CLUSTER,
        [SERVICE_ACCOUNTS.plural, CLAIMS.plural],
        ["get"],
        "check that a pod from another cluster may use its ServiceAccount and volume claims",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.CLUSTER,
        [ROLES.plural],
        _WATCH,
        "check that Argo Workflows steps may write their results",
        group=ROLES.group,
        names=[RESULTS_ROLE],
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["runtimeclasses"],
        ["get"],
        "keep the node selector of a RuntimeClass from following its pods to other clusters",
        group="node.k8s.io",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        [SERVICE_ACCOUNTS.plural, "limitranges"],
        ["get", "list"],
        "distinguish a pod's default pull secrets and requests from those that webhooks set",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["networkpolicies"],
        _WATCH,
        "check which clients may connect to remote pods",
        group="networking.k8s.io",
        roles=[SOURCE],
    ),
    CILIUM_PERMISSION._replace(roles=[SOURCE]),
    Permission(
        PermissionScope.CLUSTER,
        [ENDPOINT_SLICES.plural],
        _WATCH,
        "find the EndpointSlices that the agent wrote",
        group=ENDPOINT_SLICES.group,
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["mutatingwebhookconfigurations"],
        ["get"],
        "check that the API server trusts the webhook's certificate",
        group=ADMISSION_GROUP,
        names=[WEBHOOK],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["rolebindings"],
        ["create"],
        f"bind the agent to the ClusterRole {COPIES_ROLE} in enabled namespaces",
        "mcs-agent-roles",
        group=RBAC_GROUP,
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["rolebindings"],
        ["list", "delete"],
        "remove the agent's RoleBinding from namespaces that are not enabled",
        group=RBAC_GROUP,
        names=[COPIES_ROLE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["clusterroles"],
        ["bind"],
        "allow the agent to bind this ClusterRole, but no other role",
        group=RBAC_GROUP,
        names=[COPIES_ROLE],
    ),
    *(
        Permission(PermissionScope.OPTED_IN, plurals, verbs, reason, group=group, roles=roles)
        for group, plurals in (
            ("", ["configmaps", "secrets"]),
            (CLAIM_TEMPLATES.group, [CLAIM_TEMPLATES.plural]),
        )
        for verbs, reason, roles in (
            (
                ["get", "list"],
                "read the objects that a remote pod needs, and find their copies in the target",
                [],
            ),
            (
                ["create", "patch", "delete"],
                "maintain the copies of the objects that delegates need",
                [TARGET],
            ),
        )
    ),
    Permission(
        PermissionScope.OPTED_IN,
        ["services"],
        ["create", "patch", "delete"],
        "copy the Services that select delegates, so that delegates can find each other",
        "mcs-agent-services",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.OPTED_IN,
        [ENDPOINT_SLICES.plural],
        ["create", "patch", "delete"],
        "let Services reach remote pods through the agent",
        "mcs-agent-endpoints",
        group=ENDPOINT_SLICES.group,
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.OPTED_IN,
        [f"{ENDPOINT_SLICES.plural}/restricted"],
        ["create"],
        "create EndpointSlices that contain a pod's address on OpenShift",
        group=ENDPOINT_SLICES.group,
    ),
    *(
        Permission(
            PermissionScope.OPTED_IN,
            [kind.plural],
            ["get"],
            f"check that a {kind.name} would replace the evicted members of a pod group",
            group=kind.group,
            roles=[SOURCE],
        )
        for kind in (JOBS, JOB_SETS)
    ),
    Permission(
        PermissionScope.OPTED_IN,
        [REPLICA_SETS.plural, CONTROLLER_REVISIONS.plural],
        ["get"],
        "find the outdated members of a pod group during a rollout",
        group=REPLICA_SETS.group,
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.OPTED_IN,
        ["pods/resize"],
        ["patch"],
        "resize a delegate when its proxy is resized",
        "mcs-agent-delegate-changes",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.OPTED_IN,
        ["pods/log"],
        ["get"],
        "serve kubectl logs for delegates",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.OPTED_IN,
        ["pods"],
        ["list"],
        "serve metrics of delegates to kubectl top and autoscalers",
        group="metrics.k8s.io",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.ADMIN_BOUND,
        ["pods/exec", "pods/attach", "pods/portforward"],
        ["get", "create"],
        "serve kubectl exec, attach, cp and port-forward for delegates",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.ADMIN_BOUND,
        ["pods/ephemeralcontainers"],
        ["patch"],
        "add the containers of kubectl debug to delegates",
        "mcs-agent-delegate-changes",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["tokenreviews"],
        ["create"],
        "authenticate clients that request logs or metrics from a virtual node",
        group="authentication.k8s.io",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["subjectaccessreviews"],
        ["create"],
        "authorize the clients of a virtual node",
        group="authorization.k8s.io",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["configmaps"],
        ["get"],
        "read the CA that signs the client certificates of API servers",
        names=[AUTHENTICATION_CONFIG_MAP],
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        [SIGNING_REQUESTS.plural],
        ["create", "get"],
        "request the serving certificate of virtual nodes",
        "mcs-agent-certificates",
        group=SIGNING_REQUESTS.group,
        roles=[SOURCE],
    ),
    *(
        Permission(
            PermissionScope.OPTED_IN,
            [TASK_RESULTS.plural],
            verbs,
            reason,
            group=TASK_RESULTS.group,
            roles=[role],
        )
        for role, verbs, reason in (
            (TARGET, ["get"], "read the Argo task result that a delegate wrote"),
            (
                SOURCE,
                ["create", "patch"],
                "write the Argo task result of a remote pod to its source",
            ),
        )
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        ["secrets"],
        ["get"],
        "read the webhook's serving certificate",
        names=[WEBHOOK_SECRET],
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        ["leases"],
        ["get", "patch"],
        "elect a leader among the agents",
        group=COORDINATION_GROUP,
        names=[AGENT_APP],
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        ["leases"],
        ["create"],
        "create the Lease for leader election",
        group=COORDINATION_GROUP,
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        [CLUSTER_PROFILES.plural],
        ["list", "create", "delete"],
        "publish a ClusterProfile for each target",
        group=CLUSTER_PROFILES.group,
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        [f"{CLUSTER_PROFILES.plural}/status"],
        ["patch"],
        "publish the free capacity of each target",
        group=CLUSTER_PROFILES.group,
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.NODE_LEASES,
        ["leases"],
        ["create", "patch"],
        "renew the Leases of virtual nodes, so that these nodes stay Ready",
        "mcs-agent-leases",
        group=COORDINATION_GROUP,
        roles=[SOURCE],
    ),
)


def list_agent_permissions(keys: Keys) -> tuple[Permission, ...]:
    """Return all permissions of the agent, including those for the custom resources of mcs.

    The API group of these resources depends on the domain of `keys`.
    """
    kind = get_delegate_set_kind(keys)
    verbs = ["get", "list", "create", "patch", "delete"]
    reason = "create the owner objects that PodDisruptionBudgets need to count delegates"
    for_delegate_sets = Permission(
        PermissionScope.CLUSTER, [kind.plural], verbs, reason, group=kind.group, roles=[TARGET]
    )
    policy = get_tenancy_policy_kind(keys)
    reason = "read which namespaces, resources and node pools other clusters may use"
    for_policy = Permission(
        PermissionScope.CLUSTER, [policy.plural], _WATCH, reason, group=policy.group, roles=[TARGET]
    )
    return (
        *PERMISSIONS,
        *AGENT_RELAY_PERMISSIONS,
        *VOLUME_PERMISSIONS,
        *NAMESPACE_PERMISSIONS,
        for_delegate_sets,
        for_policy,
    )
