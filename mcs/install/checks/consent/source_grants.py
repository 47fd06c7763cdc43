"""What a source grants a target, according to the functions that enforce that consent."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from mcs.install.checks.check import format_shell_command, format_short_list
from mcs.install.checks.consent.facts import ConsentFacts
from mcs.install.checks.consent.findings import (
    ClusterPair,
    ConsentFinding,
    GrantState,
    report_granted,
    report_labels,
    report_missing,
)
from mcs.kubernetes.consent import (
    OPEN_ALL,
    OPEN_SERVICES,
    allows_placement,
    includes_target,
    list_targets_of_accounts,
    list_targets_of_object,
    list_targets_of_pods,
    list_targets_of_services,
    list_targets_of_storage,
    suggest_label_value,
)
from mcs.lifecycle.rejections import accepts_delegates
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, STORAGE_LABELS, TARGET_LABELS
from mcs.networking.open_services import API_SERVER, list_targets_of_service


def check_enabled(pair: ClusterPair, cluster: ConsentFacts) -> ConsentFinding:
    """Report whether the namespace exists in a source or target, and is enabled for mcs."""
    label = f"{NAMESPACE_LABEL}={NAMESPACE_ENABLED}"
    enable = pair.format_label_command(cluster, label)
    if cluster.namespace is None:
        create = cluster.format_kubectl("create", "namespace", pair.namespace)
        return report_missing("the namespace does not exist", create, enable)
    if cluster.namespace.metadata.deletion_timestamp:
        return report_missing("the namespace is being deleted")
    if not accepts_delegates(cluster.namespace):
        return report_missing("the namespace is not enabled", enable)
    return report_granted(f"namespace label {label}")


def check_relay(cluster: ConsentFacts) -> Iterator[ConsentFinding]:
    """Report a source or target that has no relay."""
    if not cluster.has_relay:
        file = ("env", f"KUBECONFIG={cluster.kubeconfig}") if cluster.kubeconfig else ()
        install = format_shell_command(*file, "mcs", "install", cluster.context, "--relay")
        yield report_missing("the relay is not installed (Helm value relay.enabled)", install)


def check_pods(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report whether the source lets the namespace's pods go to the target."""
    source = pair.source
    yield check_enabled(pair, source)
    targets = list_targets_of_pods(source.labels)
    if allows_placement(targets, pair.target.name):
        return
    names = ", ".join(sorted(targets))
    value = suggest_label_value(
        list_targets_of_services(source.labels), list_targets_of_accounts(source.labels)
    )
    yield report_missing(
        f"the namespace's {TARGET_LABELS} labels allow only {names}",
        pair.format_label_command(source, _format_label(pair, value)),
    )


def check_services(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report which Services of the namespace the pods in the target may use."""
    source, target = pair.source, pair.target.name
    yield from check_relay(source)
    is_open = {
        each.metadata.name: includes_target(list_targets_of_service(each, source.labels), target)
        for each in source.services
    }
    if not includes_target(list_targets_of_services(source.labels), target):
        opened = [name for name in is_open if is_open[name]]
        yield _report_unlabeled_namespace(pair, "Service", opened, OPEN_SERVICES)
        return
    yield report_labels(source, TARGET_LABELS, target)
    # Access to the API server comes with a ServiceAccount of the source, and needs no label.
    if pair.namespace == API_SERVER.namespace:
        is_open.pop(API_SERVER.name, None)
    if closed := [name for name in is_open if not is_open[name]]:
        words = ("service", *closed, _format_label(pair, NAMESPACE_ENABLED), "--overwrite")
        yield ConsentFinding(
            GrantState.PARTIAL,
            f"Services without a selector need their own label: {format_short_list(closed)}",
            (source.format_kubectl("-n", pair.namespace, "label", *words),),
        )


def list_lent_accounts(pair: ClusterPair) -> list[str]:
    """Return the ServiceAccounts of the source that labels let pods keep in the target."""
    of_namespace = list_targets_of_accounts(pair.source.labels)
    return [
        each.metadata.name
        for each in pair.source.accounts
        if includes_target(
            of_namespace | list_targets_of_object(each.metadata.labels), pair.target.name
        )
    ]


def check_accounts(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report which ServiceAccounts of the source the pods keep in the target."""
    yield from check_relay(pair.source)
    if includes_target(list_targets_of_accounts(pair.source.labels), pair.target.name):
        yield report_labels(pair.source, TARGET_LABELS, pair.target.name)
    else:
        lent = list_lent_accounts(pair)
        yield _report_unlabeled_namespace(pair, "ServiceAccount", lent, OPEN_ALL)


def check_storage(pair: ClusterPair) -> Iterator[ConsentFinding]:
    """Report whether the target may store the data of the namespace's new claims."""
    source, target = pair.source, pair.target.name
    if includes_target(list_targets_of_storage(source.labels), target):
        yield report_labels(source, STORAGE_LABELS, target)
    else:
        label = f"{STORAGE_LABELS}{target}={NAMESPACE_ENABLED}"
        text = f"the namespace does not let {target} store its data"
        yield report_missing(text, pair.format_label_command(source, label))


def _report_unlabeled_namespace(
    pair: ClusterPair, kind: str, labeled: Sequence[str], value: str
) -> ConsentFinding:
    state, text = GrantState.MISSING, f"no {kind} is shared with {pair.target.name}"
    if labeled:
        state, text = GrantState.PARTIAL, f"label on {kind} {format_short_list(labeled)} only"
    if not list_targets_of_pods(pair.source.labels):
        text += " (the label below also restricts pods to the labeled targets)"
    command = pair.format_label_command(pair.source, _format_label(pair, value))
    return ConsentFinding(state, text, (command,))


def _format_label(pair: ClusterPair, value: str) -> str:
    return f"{TARGET_LABELS}{pair.target.name}={value}"
