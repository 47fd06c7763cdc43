"""`mcs install`: installs mcs in clusters, and joins them to a federation."""

from __future__ import annotations

import asyncio
import functools
import shlex
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

import click

from mcs.commands.cli_support.install_options import (
    PROXY_SECRET_HELP,
    contexts_argument,
    kept_image_option,
    kept_replicas_option,
    nats_dir_option,
    query_group_option,
    relay_option,
)
from mcs.commands.cli_support.label_and_pool_options import pop_label_and_pool_edits
from mcs.commands.cli_support.nats_members import resolve_credentials_folder
from mcs.commands.cli_support.option_types import NAMESPACE, SECRET
from mcs.commands.cli_support.options import format_help_epilog, option_with_env_var
from mcs.commands.cli_support.policy_options import deployed_policy_options, pop_policy_values
from mcs.errors import BadSettings

if TYPE_CHECKING:
    from mcs.adapters.nats.credentials_folder import CredentialsFolder
    from mcs.commands.cli_support.progress import InstallProgressDisplay
    from mcs.install.sites import InstallationSite


_REPLACED_BY_VALUES: Final = {
    *("replicas", "labels", "pools", "reservable_percent", "nats_port", "proxy_secret"),
    "query_group",
    *(each.name for each in click.command(deployed_policy_options(lambda: None)).params),
}


def _hide_replaced_options(command: click.Command) -> click.Command:
    """Hide the options that values have replaced. These options keep working."""
    for option in command.params:
        if isinstance(option, click.Option) and option.name in _REPLACED_BY_VALUES:
            option.hidden = True
    return command


@_hide_replaced_options
@click.command(
    epilog=format_help_epilog(
        ("mcs install kind-c1 kind-c2 --share-namespace default", ""),
        ("mcs install gpu=arn:aws:eks:eu-west-1:1:cluster/g c1", "name the clusters gpu and c1"),
        ("mcs install c1 --set scheduler.policy.score=binpack", "change a setting"),
        ("mcs install c1 c2 -f values.yaml --dry-run", "show what would change"),
        notes="Run the command again to change a setting, to add a cluster, or to repair or "
        "upgrade an installation. Settings that you omit keep their current values. If you revoked "
        "access by removing a namespace label or a RoleBinding, that access stays revoked.",
    )
)
@click.option(
    "-f",
    "--values",
    "files",
    metavar="FILE",
    type=click.Path(allow_dash=True),
    multiple=True,
    help="YAML file with values of the Helm chart, which apply to each named cluster. "
    "docs/reference/helm-values.md lists all values. May be repeated.",
)
@click.option(
    "--set",
    "assignments",
    metavar="KEY=VALUE",
    multiple=True,
    help="Set a value as in Helm, such as agent.clusterLabels.price=3. KEY=null restores the "
    "default. May be repeated.",
)
@kept_image_option
@kept_replicas_option
@option_with_env_var(
    "--open-namespace NAME",
    "namespaces",
    type=NAMESPACE,
    multiple=True,
    help="Enable mcs in this namespace of each named cluster, and accept pods there from all "
    "current clusters of the federation. A missing namespace is created. May be repeated.",
)
@option_with_env_var(
    "--share-namespace NAME",
    "shared",
    type=NAMESPACE,
    multiple=True,
    help="Like --open-namespace, but remote pods also keep the Services and the ServiceAccounts of "
    "their source cluster, and `kubectl exec` works. Use this option if one team owns all "
    "clusters. It implies --relay. May be repeated.",
)
@option_with_env_var(
    "--share-storage",
    is_flag=True,
    help="Create the volume of a new PersistentVolumeClaim in the cluster where its first pod "
    "runs. This applies to the namespaces that you pass to --open-namespace or "
    "--share-namespace. Each named cluster offers all its StorageClasses to the other "
    "clusters. Use this option if one team owns all clusters.",
)
@relay_option
@option_with_env_var(
    "--ui",
    is_flag=True,
    help="Also deploy the web UI. Anyone who may run `kubectl port-forward` in its namespace can "
    "open the web UI. Later runs of this command keep the web UI.",
)
@option_with_env_var(
    "--target-only",
    is_flag=True,
    help="Make the named clusters targets only. They run pods from other clusters, but cannot "
    "send their own pods elsewhere. GKE Autopilot requires this option. Later runs of this "
    "command keep the role.",
)
@click.option(
    "--label",
    "labels",
    metavar="[CLUSTER:]KEY=VALUE",
    multiple=True,
    help="Set a label of each named cluster, or only of CLUSTER. Pods select clusters by label in "
    "the same way as they select nodes. [CLUSTER:]KEY- removes the label. May be repeated.",
)
@click.option(
    "--pool",
    "pools",
    metavar="[CLUSTER:]POOL",
    multiple=True,
    help="Declare a node pool that an autoscaler can scale up in each named cluster, or only in "
    "CLUSTER. The format is that of `mcs agent --pool`, such as "
    "a100=8xnvidia.com/gpu,96cpu,1Ti,max=8. [CLUSTER:]NAME- removes the pool. May be repeated.",
)
@click.option(
    "--reservable-percent",
    metavar="PERCENT",
    type=click.IntRange(0, 100),
    help="Share of the nodes of each named cluster that can be reserved for pods that have waited "
    "too long. The agent's default is 100.",
)
@option_with_env_var(
    "--nats-port",
    metavar="PORT",
    type=click.IntRange(1, 65535),
    help="Port of the load balancer for NATS. Use 443 if a firewall or a proxy allows no other "
    "port. A new installation uses 4222.",
)
@option_with_env_var("--proxy-secret", metavar="NAME", type=SECRET, help=PROXY_SECRET_HELP)
@query_group_option
@deployed_policy_options
@nats_dir_option
@click.option(
    "--dry-run",
    is_flag=True,
    help="Change nothing. Print the manifests, except Secrets, and then the settings that would "
    "change.",
)
@contexts_argument
def install(
    *,
    clusters: tuple[str, ...],
    image: str | None,
    replicas: int | None,
    namespaces: tuple[str, ...],
    shared: tuple[str, ...],
    share_storage: bool,
    relay: bool,
    ui: bool,
    target_only: bool,
    reservable_percent: int | None,
    nats_dir: str,
    dry_run: bool,
    **settings: Any,
) -> None:
    """Install mcs in clusters and join them into a federation.

    CONTEXT is a context in your kubeconfig. Use NAME=CONTEXT to give the cluster a different name.
    Each cluster gets an agent. As a final test, each cluster sends a small pod to another cluster.

    The command looks for NATS credentials in the folder --nats-dir. If it finds none, it installs
    NATS and the scheduler in the first cluster that you name. Running the command again never moves
    NATS or the scheduler.

    If you run NATS yourself, put your server's credentials in the folder --nats-dir. The command
    then uses your server, and installs a scheduler if the federation has none.

    To change a scheduler setting, pass the context of the cluster that runs the scheduler.
    """
    from mcs.commands.cli_support.install_values import add_values, read_values
    from mcs.commands.cli_support.progress import InstallProgressDisplay
    from mcs.install import install as installation
    from mcs.install.plan import InstallOptions

    options = InstallOptions(
        clusters=clusters,
        image=image,
        replicas=replicas,
        open=namespaces,
        shared=shared,
        share_storage=share_storage,
        relay=relay,
        ui=ui,
        target_only=target_only,
        policy=pop_policy_values(settings),
        edits=pop_label_and_pool_edits(settings),
        reservable_percent=reservable_percent,
        nats_port=settings["nats_port"],
        proxy_secret=settings["proxy_secret"],
        query_groups=settings["query_group"],
    )
    options = add_values(options, read_values(settings["files"], settings["assignments"]))
    if options.share_storage and not (options.open or options.shared):
        raise click.UsageError(
            "--share-storage needs a namespace: add --share-namespace NAME or --open-namespace NAME"
        )
    folder = resolve_credentials_folder(nats_dir)
    if dry_run:
        click.echo(asyncio.run(installation.render_install_manifests(options, folder)), nl=False)
        return
    with InstallProgressDisplay() as steps:
        confirm = functools.partial(_confirm_join, folder, steps, is_explicit=bool(nats_dir))
        asyncio.run(installation.install(options, folder, steps, confirm))
    click.echo(f"Keep a copy of {folder.path}: it has the credentials of this federation.")
    command = ["mcs", "ui", *(["--nats-dir", nats_dir] if nats_dir else [])]
    click.echo(f"To see it in a browser: {shlex.join(command)}")


def _confirm_join(
    folder: CredentialsFolder,
    steps: InstallProgressDisplay,
    sites: Sequence[InstallationSite],
    *,
    is_explicit: bool,
) -> None:
    """Prompt before adding clusters to the federation in the default credentials folder.

    That folder may be left over from an earlier installation. There is no prompt if the user chose
    the folder (`is_explicit`).
    """
    names = ", ".join(site.name for site in sites)
    federation = f"the existing federation of {', '.join(folder.list_clusters())}"
    # Without a terminal, the default answer is yes, so that scripts can add clusters. The exception
    # is a NATS server in kind when the new clusters are not kind clusters. They can rarely reach
    # that server, so the folder is most likely left over from the quickstart.
    is_trial = folder.server_kube_context.startswith("kind-") and not any(
        site.context.startswith("kind-") for site in sites
    )
    if not is_explicit and not steps.confirm(
        f"Add {names} to {federation}?", unattended=not is_trial
    ):
        raise BadSettings(
            f"{folder.path} belongs to {federation}. {folder.describe_fresh_start()} To join the "
            f"existing one, pass --nats-dir {folder.path}"
        )
    steps.warn(f"Adding {names} to {federation}")
