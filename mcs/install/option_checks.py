"""Checks the options of `mcs install` against the clusters to install."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from urllib.parse import urlsplit

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.decisions.policies.prefer import Prefer
from mcs.decisions.policies.registry import parse_scoring_policy
from mcs.decisions.policies.weighted import WeightedSumPolicy
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.settings_variables import ENTRY_NOUNS, LabelOrPoolEdit, parse_labels_or_pools
from mcs.errors import BadSettings
from mcs.events.weights import merge_weights
from mcs.install.checks.check import format_kubectl_command
from mcs.install.kept_settings import read_literal_variables
from mcs.install.ownership import describe_object_owner
from mcs.install.plan import InstallOptions
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import SECRETS
from mcs.text.weights import describe_unknown_sources


def resolve_edited_clusters(
    edits: Sequence[LabelOrPoolEdit], sites: Sequence[InstallationSite]
) -> list[LabelOrPoolEdit]:
    """Return the label and pool edits, with each kubeconfig context replaced by its cluster's name.

    Raises:
        BadSettings: An edit is for a cluster that is not among `sites`.
    """
    names = {site.context: site.name for site in sites} | {site.name: site.name for site in sites}
    for edit in edits:
        if edit.cluster and edit.cluster not in names:
            raise BadSettings(
                f"the {ENTRY_NOUNS[edit.variable]} {edit.key} is for the cluster {edit.cluster!r}, "
                f"but the command names only {', '.join(site.name for site in sites)}: correct "
                "the name, or add the context of that cluster to the command"
            )
    return [edit._replace(cluster=names.get(edit.cluster, "")) for edit in edits]


def check_nats_port(
    port: int | None,
    server: InstallationSite | None,
    sites: Sequence[InstallationSite],
    folder: CredentialsFolder,
) -> None:
    """Check that `--nats-port` can take effect without disconnecting a cluster.

    Raises:
        BadSettings: `mcs install` does not manage the NATS server, or the command omits a cluster
            of the federation.
    """
    if port is None or not folder.exists() or port == urlsplit(folder.url).port:
        return
    if server is None and not folder.server_kube_context:
        raise BadSettings(
            "natsServer.port does not apply to a NATS server that you run yourself: change the "
            f"server's port, and run `mcs nats init --port {port}`"
        )
    if omitted := sorted({*folder.list_clusters()} - {site.name for site in sites}):
        raise BadSettings(
            "natsServer.port changes the address of NATS for all clusters: also name "
            f"{', '.join(omitted)}"
        )


async def check_proxy_secret(site: InstallationSite, name: str) -> None:
    """Check that a cluster has the Secret that `--proxy-secret` names.

    Raises:
        BadSettings: The Secret is missing, or does not set `HTTPS_PROXY`.
    """
    data = get_dict(await site.read_if_exists(SECRETS, name, NAMESPACE), "data")
    if not data.keys() & {"HTTPS_PROXY", "https_proxy"}:
        words = ("create", "secret", "generic", name, "--from-literal=HTTPS_PROXY=URL")
        raise BadSettings(
            f"{site.name} has no Secret {NAMESPACE}/{name} with the key HTTPS_PROXY. Create the "
            f"namespace, and run: {format_kubectl_command(site.context, '-n', NAMESPACE, *words)}"
        )


def list_option_warnings(
    options: InstallOptions, sites: Sequence[InstallationSite], known: Collection[str]
) -> Iterator[str]:
    """Yield a warning for each option that is valid, but is probably a mistake.

    Args:
        options: The options, whose edits must come from `resolve_edited_clusters`.
        sites: The clusters on the command line.
        known: The names of all clusters of the federation.
    """
    for edit in options.edits:
        edited = [site for site in sites if edit.cluster in {"", site.name}]
        if edit.value is None and not any(_has_entry(site, edit) for site in edited):
            yield (
                f"There is no {ENTRY_NOUNS[edit.variable]} {edit.key} to remove in "
                f"{', '.join(site.name for site in edited)}"
            )
    if "score" in options.policy:
        for name in _list_preferred_clusters(str(options.policy["score"])):
            if name not in known:
                yield f"The policy prefers {name}, but the federation has no such cluster yet"
    yield from describe_unknown_sources(merge_weights(options.policy.get("weights", {})), known)
    for site in sites:
        agent = site.deployments.get(AGENT_APP)
        if agent and describe_object_owner(agent.metadata) == "Helm":
            yield (
                f"Helm manages mcs in {site.name}, so the next `helm upgrade` can undo the changes "
                "of this command. Change the values of the release instead"
            )


def _has_entry(site: InstallationSite, edit: LabelOrPoolEdit) -> bool:
    variables = read_literal_variables(site.deployments.get(AGENT_APP))
    return edit.key in parse_labels_or_pools(variables.get(edit.variable, ""))


def _list_preferred_clusters(score: str) -> list[str]:
    policy = parse_scoring_policy(score)
    parts = (
        [part for _, part in policy.parts] if isinstance(policy, WeightedSumPolicy) else [policy]
    )
    return [name for part in parts if isinstance(part, Prefer) for name in part.clusters]
