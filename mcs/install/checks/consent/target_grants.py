"""What a target grants a source, according to the functions that enforce that consent."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence

from mcs.decisions.constraints.namespace_refusals import (
    check_created_namespace,
    check_new_namespace,
    check_template_class,
)
from mcs.deployment.permissions import AGENT_APP
from mcs.events.tenancy import GUEST_CLASS
from mcs.events.volumes import ANY_CLASS, choose_storage_class
from mcs.install.checks.check import format_shell_command, format_short_list
from mcs.install.checks.consent.findings import (
    ClusterPair,
    ConsentFinding,
    GrantState,
    report_granted,
    report_labels,
    report_missing,
)
from mcs.install.checks.consent.source_grants import check_enabled, check_relay, list_lent_accounts
from mcs.kubernetes.consent import includes_target, list_targets_of_services
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import Object
from mcs.kubernetes.objects.dependencies import PRESENT_IN_EVERY_CLUSTER, SERVICE_ACCOUNT
from mcs.kubernetes.objects.priority_classes import (
    HIGHEST_USER_PRIORITY,
    encode_priority_class,
    find_default_priority_class,
    may_use_priority_class,
)
from mcs.kubernetes.objects.tenancy import POLICY_NAME, get_tenancy_policy_kind
from mcs.kubernetes.volumes.classes import describe_storage_classes
from mcs.lifecycle.rejections import is_labeled_for_source
from mcs.names import ALL_SOURCES, EXEC_ROLE, NAMESPACE_ENABLED, SOURCE_LABELS
from mcs.quantities import PODS


def check_pods(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report whether the target accepts the namespace's pods, and within which limits."""
    yield from _check_namespace(pair)
    yield from _check_limits(pair)
    source, target = pair.source, pair.target
    # A pod never runs without the Services or the ServiceAccount that its source shares.
    if source.has_relay and includes_target(list_targets_of_services(source.labels), target.name):
        yield from check_relay(target)
    elif source.has_relay and (lent := list_lent_accounts(pair)):
        text = f"pods with the ServiceAccount {format_short_list(lent)} need the relay"
        for finding in check_relay(target):
            yield ConsentFinding(GrantState.PARTIAL, text, finding.commands)
    classes = {each.metadata.name: encode_priority_class(each) for each in target.priority_classes}
    if pair.find_rule().reported.preemptible:
        if GUEST_CLASS not in classes:
            yield report_missing(f"the PriorityClass {GUEST_CLASS} is missing: install mcs again")
        return
    default, _ = find_default_priority_class(classes.items()) or ("", "")
    if commands := _format_priority_commands(pair, [default]):
        text = f"the default PriorityClass {default} is denied, so pods must name another class"
        yield ConsentFinding(GrantState.PARTIAL, text, commands)


def _check_namespace(pair: ClusterPair) -> Iterator[ConsentFinding]:
    name, source, target = pair.namespace, pair.source.name, pair.target
    rule = pair.find_rule(pair.creator).reported
    if pair.creator and target.namespace is None:
        refusal = check_new_namespace(rule, name, source, target.creators.count(source))
        text = "TenancyPolicy, which creates the namespace for the first pod"
        yield report_missing(refusal) if refusal else report_granted(text)
        return
    if (enabled := check_enabled(pair, target)).state is not GrantState.GRANTED:
        yield enabled
    if is_labeled_for_source(target.namespace, source):
        yield report_labels(target, SOURCE_LABELS, source)
    else:
        command = pair.format_label_command(target, f"{SOURCE_LABELS}{source}={NAMESPACE_ENABLED}")
        yield report_missing(f"the namespace does not accept pods from {source}", command)
    if pair.creator and (refusal := check_created_namespace(rule, name, is_terminating=False)):
        change: Json = {"patterns": [*rule.patterns, name]}
        yield report_missing(refusal, *_format_policy_commands(pair, "namespaces", change))


def _check_limits(pair: ClusterPair) -> Iterator[ConsentFinding]:
    rule = pair.find_rule().reported
    edit = pair.target.format_kubectl("edit", "tenancypolicy", POLICY_NAME)
    if rule.problem:
        yield report_missing(f"the TenancyPolicy is invalid: {rule.problem}", edit)
    elif rule.limits.get(PODS) == 0:
        yield report_missing(f"the TenancyPolicy limits {pair.source.name} to 0 pods", edit)
    elif limits := _get_policy_field(pair, pair.source.name, "limits"):
        amounts = ", ".join(f"{name}={amount}" for name, amount in limits.items())
        yield report_granted(f"the TenancyPolicy limits {pair.source.name} to {amounts} in total")


def check_exec(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report whether users of the source can run commands in their pods in the target."""
    target = pair.target
    if target.may_exec:
        # The RBAC authorizer says: RBAC: allowed by RoleBinding "NAME/NAMESPACE" of ClusterRole …
        binding = target.exec_reason.removeprefix("RBAC: allowed by ").partition(" of ")[0]
        yield report_granted(binding or "the API server allows it")
    elif target.may_exec is None:
        yield ConsentFinding(GrantState.UNKNOWN, target.exec_reason)
    elif target.namespace is not None or not pair.creator:
        words = ("create", "rolebinding", EXEC_ROLE, "--clusterrole", EXEC_ROLE, "--serviceaccount")
        account = f"{target.agent_namespace}:{AGENT_APP}"
        command = target.format_kubectl("-n", pair.namespace, *words, account)
        yield report_missing("no RoleBinding lets the agent run commands in pods", command)
    elif pair.find_rule().template.allow_exec:
        yield report_granted("TenancyPolicy, with allowExec")
    else:
        commands = _format_policy_commands(pair, "namespaces", {"allowExec": True})
        yield report_missing("the TenancyPolicy does not set allowExec", *commands)


def check_accounts(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report the target's ServiceAccounts that pods may use, and those that they could need."""
    target = pair.target
    labeled = _list_labeled(pair, target.accounts)
    yield report_granted("the ServiceAccount default needs no label")
    if labeled:
        yield report_granted(f"label on ServiceAccount {format_short_list(labeled)}")
    usable = {*labeled, *(list_lent_accounts(pair) if pair.source.has_relay else ())}
    usable |= {name for kind, name in PRESENT_IN_EVERY_CLUSTER if kind == SERVICE_ACCOUNT}
    # A pod can name only a ServiceAccount that exists in its source.
    candidates = target.accounts if pair.source.error else pair.source.accounts
    lacking = sorted({each.metadata.name for each in candidates} - usable)
    if not lacking:
        return
    text = f"pods cannot use the ServiceAccount {format_short_list(lacking)}"
    if target.namespace is None and pair.creator:
        yield ConsentFinding(GrantState.PARTIAL, f"{text}, unless you grant source-accounts")
        return
    create = [
        target.format_kubectl("-n", pair.namespace, "create", "serviceaccount", name)
        for name in lacking
        if not any(each.metadata.name == name for each in target.accounts)
    ]
    label = _format_label_command(pair, "serviceaccount", lacking, pair.namespace)
    yield ConsentFinding(GrantState.PARTIAL, text, (*create, label))


def check_storage(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report the StorageClasses in which the target creates volumes for the source."""
    rule, classes = pair.find_rule().reported, describe_storage_classes(pair.target.storage_classes)
    usable = [name for name in classes if choose_storage_class(name, rule.storage_classes, classes)]
    if rule.storage_limit == 0:
        edit = pair.target.format_kubectl("edit", "tenancypolicy", POLICY_NAME)
        yield report_missing("the TenancyPolicy sets storage.limit to 0", edit)
    elif usable:
        limit = _get_policy_field(pair, pair.source.name, "storage").get("limit")
        suffix = f", up to {limit}" if limit else ""
        yield report_granted(f"TenancyPolicy, for StorageClass {format_short_list(usable)}{suffix}")
    elif offered := choose_storage_class("", [*classes, ANY_CLASS], classes):
        change: Json = {"classes": [*rule.storage_classes, offered]}
        text = f"no TenancyPolicy offers a StorageClass to {pair.source.name}"
        yield report_missing(text, *_format_policy_commands(pair, "storage", change))
    else:
        yield report_missing("the cluster has no StorageClass that provisions volumes")


def check_existing_volumes(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report the target's own claims and volumes that the pods may mount."""
    claims = pair.target.claims
    if labeled := _list_labeled(pair, claims):
        yield report_granted(f"label on claim {format_short_list(labeled)}")
    if classes := _list_labeled(pair, pair.target.storage_classes):
        yield report_granted(f"label on StorageClass {format_short_list(classes)}")
    if closed := [each.metadata.name for each in claims if each.metadata.name not in labeled]:
        yield ConsentFinding(
            GrantState.PARTIAL if labeled or classes else GrantState.MISSING,
            f"pods cannot mount the claim {format_short_list(closed)}",
            (_format_label_command(pair, "pvc", closed, pair.namespace),),
        )
    if not (claims or classes):
        yield ConsentFinding(GrantState.UNUSED, "the namespace has no claims")


def check_priorities(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report the PriorityClasses that the pods may use."""
    if pair.find_rule().reported.preemptible:
        text = f"the TenancyPolicy sets preemptible, so all pods get the class {GUEST_CLASS}"
        yield ConsentFinding(GrantState.PARTIAL, text)
        return
    denied, allowed_system = [], []
    for each in pair.target.priority_classes:
        is_denied = bool(_format_priority_commands(pair, [each.metadata.name]))
        if each.value <= HIGHEST_USER_PRIORITY and is_denied:
            denied.append(each.metadata.name)
        elif each.value > HIGHEST_USER_PRIORITY and not is_denied:
            allowed_system.append(each.metadata.name)
    if denied:
        text = f"pods cannot use the PriorityClass {format_short_list(denied)}"
        yield ConsentFinding(GrantState.PARTIAL, text, _format_priority_commands(pair, denied))
    else:
        yield report_granted("all PriorityClasses except the system classes")
    if allowed_system:
        yield report_granted(f"label on PriorityClass {format_short_list(allowed_system)}")


def check_scale_up(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report the node pools that may scale up for the pods."""
    pools = pair.find_rule().reported.node_pools
    if pools is None:
        yield report_granted("no TenancyPolicy restricts the node pools")
        return
    yield ConsentFinding(
        GrantState.PARTIAL if pools else GrantState.MISSING,
        f"nodePools in the TenancyPolicy lists {', '.join(pools) or 'no pool'}",
        (pair.target.format_kubectl("edit", "tenancypolicy", POLICY_NAME),),
    )


def _list_labeled(pair: ClusterPair, items: Iterable[Object]) -> list[str]:
    return [each.metadata.name for each in items if is_labeled_for_source(each, pair.source.name)]


def _format_label_command(
    pair: ClusterPair, kind: str, names: Sequence[str], namespace: str = ""
) -> str:
    scope = ("-n", namespace) if namespace else ()
    label = f"{SOURCE_LABELS}{pair.source.name}={NAMESPACE_ENABLED}"
    return pair.target.format_kubectl(*scope, "label", kind, *names, label, "--overwrite")


def _format_priority_commands(pair: ClusterPair, names: Sequence[str]) -> tuple[str, ...]:
    """Return the commands that allow some PriorityClasses, or none if all of them are allowed."""
    closed = [
        each.metadata.name
        for each in pair.target.priority_classes
        if each.metadata.name in names
        and not may_use_priority_class(pair.source.name, encode_priority_class(each))
    ]
    commands = [_format_label_command(pair, "priorityclass", closed)] if closed else []
    rule = pair.find_rule(pair.creator).reported
    unlisted = [name for name in names if check_template_class(rule, pair.namespace, name)]
    if pair.creator and unlisted and not rule.preemptible:
        change: Json = {"priorityClasses": [*(rule.priority_classes or ()), *unlisted]}
        commands += _format_policy_commands(pair, "namespaces", change)
    return tuple(commands)


def _get_policy_field(pair: ClusterPair, source: str, field: str) -> Json:
    entries = pair.target.policy.spec.sources if pair.target.policy else {}
    return get_dict(entries.get(ALL_SOURCES, {}) | entries.get(source, {}), field)


def _format_policy_commands(pair: ClusterPair, field: str, change: Json) -> tuple[str, ...]:
    """Return the commands that change one field of the TenancyPolicy for only one source."""
    target = pair.target
    source = pair.creator if field == "namespaces" else pair.source.name
    # A field of a source's entry replaces the whole field of `ALL`. Copy the inherited values, so
    # that the command does not lift a limit or a quota.
    spec = {"sources": {source: {field: _get_policy_field(pair, source, field) | change}}}
    words = ("patch", "tenancypolicy", POLICY_NAME, "--type", "merge")
    patch = target.format_kubectl(*words, "--patch", json.dumps({"spec": spec}))
    if target.policy is not None:
        return (patch,)
    # Apply an empty policy, so that the commands for several sources do not overwrite each other.
    kind = get_tenancy_policy_kind(target.keys)
    empty = {"apiVersion": kind.api, "kind": kind.name, "metadata": {"name": POLICY_NAME}}
    echo = format_shell_command("echo", json.dumps({**empty, "spec": {}}))
    return f"{echo} | {target.format_kubectl('apply', '-f', '-')}", patch
