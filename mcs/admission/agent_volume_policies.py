"""ValidatingAdmissionPolicies that restrict the agent's writes to claims and volumes.

Without them, the permission to create PersistentVolumes would give access to the disk of any node.
The labels and annotations of new objects are not restricted, because webhooks often add some.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from mcs.admission.claim_policies import (
    CEL_KEEPS_VOLUME_NAME,
    CEL_NAMES_OWN_PLACEHOLDER,
    CLAIM_RESOURCES,
    build_cel_has_hold_finalizer,
    build_cel_has_hold_label,
)
from mcs.admission.policies import (
    build_admission_policy,
    build_cel_has_annotation,
    build_cel_label_changed,
    build_cel_label_value,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.events.volumes import GuestState
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.volumes.kinds import VOLUMES
from mcs.kubernetes.volumes.locations import (
    CLAIM_PROTECTION,
    NAME_PREFIX,
    PLACEHOLDER_DRIVER,
    SELECTED_NODE,
)
from mcs.names import (
    ALL_SOURCES,
    NAMESPACE_ENABLED,
    NAMESPACE_LABEL,
    SOURCE_LABELS,
    STORAGE_LABELS,
    Keys,
)

AGENT_CLAIMS_POLICY: Final = "mcs-agent-claims"
AGENT_VOLUMES_POLICY: Final = "mcs-agent-volumes"

_WRITE_OPERATIONS: Final = ("CREATE", "UPDATE", "DELETE")
_PREFIX: Final = quote_cel(NAME_PREFIX)
_NEXT_GUEST_STATES: Final = {
    GuestState.CREATED: (GuestState.OPEN, GuestState.ABANDONED),
    GuestState.OPEN: (GuestState.USED, GuestState.ABANDONED),
}
_HAS_NO_OWNER: Final = "!has(dyn(object).metadata.ownerReferences)"


def build_agent_volumes_policy(user: str, keys: Keys) -> list[Json]:
    """Build the policy and binding that limit the agent of a source to placeholder volumes."""
    was_placeholder = f"oldObject.spec.?csi.?driver.orValue('') == {quote_cel(PLACEHOLDER_DRIVER)}"
    policy = build_admission_policy(
        AGENT_VOLUMES_POLICY,
        rules=[build_resource_rule(_WRITE_OPERATIONS, [VOLUMES.plural], scope="Cluster")],
        conditions={"by-the-agent": f"request.userInfo.username == {quote_cel(user)}"},
        validations=[
            _build_validation(
                "CREATE",
                _cel_is_new_placeholder(keys),
                "create only placeholder volumes, each for the guest claim of its own claim",
            ),
            _build_validation(
                "UPDATE",
                f"{was_placeholder} && {_cel_keeps_metadata()} && "
                f"{_cel_changes_only('spec', ['capacity'])}",
                "change only the capacity of placeholder volumes",
            ),
            _build_validation(
                "DELETE",
                f"{was_placeholder} && oldObject.status.?phase.orValue('') == 'Released' && "
                "oldObject.spec.persistentVolumeReclaimPolicy == 'Delete'",
                "delete only Released placeholder volumes with the reclaim policy Delete",
            ),
        ],
    )
    return [policy, build_policy_binding(AGENT_VOLUMES_POLICY)]


def build_agent_claims_policy(
    namespace: str, user: str, keys: Keys, *, source: bool, target: bool
) -> list[Json]:
    """Build the policy and binding that limit the agent to holds and guest claims.

    Args:
        namespace: The namespace in which the agent runs.
        user: The user name of the agent's service account.
        keys: The annotation and label keys of mcs.
        source: Whether the cluster is a source. Both roles may patch claims, so RBAC cannot keep
            one role from making the changes of the other.
        target: Whether the cluster is a target.
    """
    was_guest = _cel_is_guest("oldObject", keys)
    # The agent tests a hold with a dry run that `mcs-claim-hold` must deny. The API server reports
    # only one denial, so a denial by this policy could hide the expected one.
    is_probe = f"request.dryRun && {build_cel_has_annotation('object', SELECTED_NODE)}"
    policy = build_admission_policy(
        AGENT_CLAIMS_POLICY,
        rules=[build_resource_rule(_WRITE_OPERATIONS, CLAIM_RESOURCES)],
        conditions={"by-the-agent": f"request.userInfo.username == {quote_cel(user)}"},
        validations=[
            _build_validation(
                "CREATE",
                f"request.namespace != {quote_cel(namespace)} && {_cel_is_new_guest(keys)}",
                "create only empty guest claims that have a StorageClass, in namespaces that are "
                "open to their source",
            ),
            _build_validation(
                "UPDATE",
                f"!({was_guest}) || ({_cel_allows_guest_update(keys)})",
                "only resize a guest claim and advance its state",
            ),
            _build_validation(
                "UPDATE",
                f"({was_guest}) || ({is_probe}) || ({_cel_allows_source_update(keys)})",
                f"only hold a claim for a target that a {STORAGE_LABELS} label of its namespace "
                "allows, release the claim, bind it to its placeholder, and then write its status",
            ),
            _build_validation("DELETE", was_guest, "delete only guest claims"),
            *(
                []
                if source
                else [_build_validation("UPDATE", was_guest, "change only guest claims")]
            ),
            *(
                []
                if target
                else [_build_validation("UPDATE", f"!({was_guest})", "not change guest claims")]
            ),
        ],
    )
    return [policy, build_policy_binding(AGENT_CLAIMS_POLICY)]


def _build_validation(operation: str, allowed: str, message: str) -> Json:
    """Build the validation of one operation. `message` completes the sentence "the agent may"."""
    return build_refusing_validation(
        f"the agent of mcs may {message}",
        unless=f"request.operation != {quote_cel(operation)} || ({allowed})",
    )


def _cel_is_new_placeholder(keys: Keys) -> str:
    """Return CEL that matches a volume that no node can mount and only one claim can bind.

    The API server allows only one volume source, so `csi` excludes all others. The name and the
    handle contain the UID of the same claim. A guest claim therefore cannot get a second
    placeholder, whose release would delete the data.
    """
    handle = "object.spec.csi.volumeHandle.split('/')"
    affinity = (
        "object.spec.nodeAffinity.required.nodeSelectorTerms.all(t, "
        "t.?matchExpressions.orValue([]).exists(e, "
        f"e.key == {quote_cel(keys.volume_cluster_label)} && e.operator == 'In'))"
    )
    return " && ".join(
        [
            f"object.spec.?csi.?driver.orValue('') == {quote_cel(PLACEHOLDER_DRIVER)}",
            "dyn(object.spec.csi).all(k, k in ['driver', 'volumeHandle'])",
            # Require a whole UUID, because a suffix of the UID would match the handle too.
            "size(object.spec.?claimRef.?uid.orValue('')) == 36",
            f"object.metadata.name == {_PREFIX} + object.spec.claimRef.uid",
            f"size({handle}) == 4",
            f"{handle}[1] == dyn(object.spec.claimRef)[?'namespace'].orValue('')",
            f"{handle}[2].endsWith('-' + object.spec.claimRef.uid)",
            f"has(object.spec.nodeAffinity) && {affinity}",
            _HAS_NO_OWNER,
        ]
    )


def _cel_is_guest(variable: str, keys: Keys) -> str:
    """Return CEL that matches a claim with both the labels and the name of a guest claim."""
    source = build_cel_label_value(variable, keys.source_label)
    return (
        f"{build_cel_label_value(variable, keys.guest_state_label)} != '' && {source} != '' && "
        f"{variable}.metadata.name.startsWith({_PREFIX} + {source} + '-')"
    )


def _cel_is_new_guest(keys: Keys) -> str:
    """Return CEL that matches a guest claim that refers to no existing data."""
    state = build_cel_label_value("object", keys.guest_state_label)
    fields = _format_cel_list(["accessModes", "resources", "storageClassName", "volumeMode"])
    return " && ".join(
        [
            _cel_is_guest("object", keys),
            f"{state} == {quote_cel(GuestState.CREATED)}",
            _cel_namespace_allows(SOURCE_LABELS, keys.source_label),
            f"dyn(object.spec).all(k, k in {fields})",
            # A claim without a class can bind only to a volume that already exists.
            "object.spec.?storageClassName.orValue('') != ''",
            _HAS_NO_OWNER,
        ]
    )


def _cel_allows_guest_update(keys: Keys) -> str:
    """Return CEL that matches an update of a guest claim's size, or of its state to a later one."""
    new, old = (
        build_cel_label_value(each, keys.guest_state_label) for each in ("object", "oldObject")
    )
    advances = " || ".join(
        f"({old} == {quote_cel(state)} && {new} in {_format_cel_list(following)})"
        for state, following in _NEXT_GUEST_STATES.items()
    )
    return " && ".join(
        [
            "request.?subResource.orValue('') == ''",
            f"({new} == {old} || {advances})",
            _cel_keeps_metadata(
                [keys.guest_state_label], [keys.guest_users_annotation], [CLAIM_PROTECTION]
            ),
            # The agent may remove the finalizer, so that finished delegates cannot block deletion.
            (
                "(has(dyn(oldObject).metadata.deletionTimestamp) || "
                "object.metadata.?finalizers == oldObject.metadata.?finalizers)"
            ),
            _cel_changes_only("spec", ["resources"]),
        ]
    )


def _cel_allows_source_update(keys: Keys) -> str:
    """Return CEL that matches the updates that the agent of a source makes to a user's claim."""
    # Only the prefix of `volumeName` is checked, because a later claim can reuse a placeholder.
    writes_status = (
        f"oldObject.spec.?volumeName.orValue('').startsWith({_PREFIX}) && {_cel_keeps_metadata()}"
    )
    labels = [keys.claim_hold, keys.volume_cluster_label]
    is_held = build_cel_has_hold_label("object", keys)
    new, old = (build_cel_has_hold_finalizer(each, keys) for each in ("object", "oldObject"))
    changes_labels = " || ".join(map(build_cel_label_changed, labels))
    adds_hold = f"({is_held} && ({changes_labels})) || ({new} && !{old})"
    has_consent = _cel_namespace_allows(STORAGE_LABELS, keys.volume_cluster_label)
    writes_marks = " && ".join(
        [
            f"(!({adds_hold}) || ({has_consent}))",
            _cel_keeps_metadata(labels, [keys.abandoned_guest_annotation], [keys.claim_hold]),
            _cel_changes_only("spec", ["volumeName"]),
            f"({CEL_KEEPS_VOLUME_NAME} || {CEL_NAMES_OWN_PLACEHOLDER})",
        ]
    )
    return f"request.?subResource.orValue('') == 'status' ? ({writes_status}) : ({writes_marks})"


def _cel_namespace_allows(prefix: str, cluster_label: str) -> str:
    """Return CEL that is true if the namespace is enabled, and allows the cluster of a claim.

    Args:
        prefix: The prefix of the Namespace labels that name the allowed clusters.
        cluster_label: The label of the claim that names its cluster.
    """
    enabled = quote_cel(NAMESPACE_ENABLED)
    return (
        f"{build_cel_label_value('namespaceObject', NAMESPACE_LABEL)} == {enabled} && "
        f"[{quote_cel(ALL_SOURCES)}, string({build_cel_label_value('object', cluster_label)})]"
        f".exists(c, namespaceObject.metadata.?labels[?({quote_cel(prefix)} + c)].orValue('') == "
        f"{enabled})"
    )


def _cel_keeps_metadata(
    labels: Sequence[str] = (), annotations: Sequence[str] = (), finalizers: Sequence[str] = ()
) -> str:
    """Return CEL that is true if an update changes no metadata but the given entries."""
    others = f".filter(f, !(f in {_format_cel_list(finalizers)}))" if finalizers else ""
    new, old = (
        f"{each}.metadata.?finalizers.orValue([]){others}" for each in ("object", "oldObject")
    )
    return " && ".join(
        [
            _cel_changes_only("metadata.?labels", labels),
            _cel_changes_only("metadata.?annotations", annotations),
            f"{new} == {old}",
            # With a new owner, the garbage collector could be made to delete the object.
            "dyn(object).metadata.?ownerReferences == dyn(oldObject).metadata.?ownerReferences",
        ]
    )


def _cel_changes_only(path: str, fields: Sequence[str]) -> str:
    """Return CEL that is true if an update changes only the given fields of the map at `path`."""
    new, old = (f"dyn({each}).?{path}" for each in ("object", "oldObject"))
    if not fields:
        return f"{new} == {old}"
    return (
        f"[{new}, {old}].all(m, m.orValue({{}}).all(k, k in {_format_cel_list(fields)} || "
        f"{new}[?k] == {old}[?k]))"
    )


def _format_cel_list(values: Iterable[str]) -> str:
    return f"[{', '.join(map(quote_cel, values))}]"
