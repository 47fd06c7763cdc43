"""Builds the commands that repair an installation with the tool that has its settings."""

from __future__ import annotations

import re
import shlex
from typing import Final

from mcs.deployment.permissions import AGENT_APP
from mcs.install.checks.check import format_kubectl_command, format_shell_command
from mcs.install.checks.cluster_facts import ClusterFacts, Installer
from mcs.install.sites import NAMESPACE
from mcs.names import DEFAULT_DOMAIN, RELAY_APP
from mcs.settings import SOURCE, TARGET

_NEW_NAME: Final = "ANOTHER-NAME"
_NEW_IMAGE: Final = "NEW-IMAGE"
# The command must start the remedy or follow `&&`, so that a mention in a sentence does not match.
_CHANGING_COMMAND: Final = re.compile(r"(?:^|(?<=&& ))mcs (?:install|uninstall|nats add)(?= )")


def format_reinstall_command(facts: ClusterFacts) -> str:
    """Return the command that restores the missing or modified objects of an agent."""
    if facts.is_agent_outside_cluster:
        return _format_manifests_command(facts)
    if facts.installer and not facts.installer.is_mcs_install:
        return _format_chart_remedy(facts.kubectl_context, facts.installer)
    if facts.namespace != NAMESPACE:
        return f"install the Helm chart in {facts.namespace} (see docs/installation/helm.md)"
    if any(each.name == AGENT_APP for each in facts.workloads):
        return format_shell_command("mcs", "install", facts.kubectl_context)
    return _format_new_installation(facts, facts.domain or facts.common_domain)


def format_upgrade_command(context: str, installer: Installer | None) -> str:
    """Return the command that upgrades mcs. `installer` is None if no Deployment was found."""
    if installer and not installer.is_mcs_install:
        return _format_chart_remedy(context, installer, f"image={_NEW_IMAGE}")
    command = format_shell_command("mcs", "install", context, "--image", _NEW_IMAGE)
    if installer is None:
        return f"{command}    # if you installed mcs in another way, upgrade it in that way"
    return command


def format_set_command(context: str, installer: Installer | None, assignment: str) -> str:
    """Return the command that sets a Helm value. `installer` is None if no Deployment was found."""
    if installer and not installer.is_mcs_install:
        return _format_chart_remedy(context, installer, assignment)
    return format_shell_command("mcs", "install", context, "--set", assignment)


def format_rename_command(facts: ClusterFacts) -> str:
    """Return the command that renames a cluster that could not join because its name is taken."""
    context = facts.kubectl_context
    if facts.installer and not facts.installer.is_mcs_install:
        remedy = _format_chart_remedy(context, facts.installer, f"agent.cluster={_NEW_NAME}")
        return f"{remedy}. First run `mcs nats add {_NEW_NAME}`, and apply its secret.json"
    # `mcs install` refuses to rename an agent, and `mcs uninstall` would discard its settings.
    words = ("-n", facts.namespace, "set", "env", f"deploy/{AGENT_APP}", f"MCS_CLUSTER={_NEW_NAME}")
    install = format_shell_command("mcs", "install", f"{_NEW_NAME}={context}")
    return f"mcs nats add {_NEW_NAME} && {format_kubectl_command(context, *words)} && {install}"


def format_domain_command(facts: ClusterFacts) -> str:
    """Return the command that gives a cluster the annotation domain of the other clusters."""
    context, domain = facts.kubectl_context, facts.common_domain
    if facts.is_agent_outside_cluster:
        return f"restart mcs in this cluster with {format_shell_command('--domain', domain)}"
    # An agent whose domain is changed in place would abandon its pods.
    uninstall = format_shell_command("mcs", "uninstall", context)
    if facts.installer and not facts.installer.is_mcs_install:
        value = shlex.quote(f"domain={domain}")
        return f"uninstall mcs (see docs/installation/upgrade.md), and install it with {value}"
    return f"{uninstall} && {_format_new_installation(facts, domain)}"


def add_access_options(remedy: str, kubeconfig: str, nats_dir: str) -> str:
    """Make the commands in a remedy use the kubeconfig and the credentials of `mcs check`."""
    if kubeconfig:
        option = format_shell_command("--kubeconfig", kubeconfig)
        remedy = re.sub(r"\b(kubectl|helm)(?= --)", lambda match: f"{match[0]} {option}", remedy)
    prefix = f"KUBECONFIG={shlex.quote(kubeconfig)} " if kubeconfig else ""
    suffix = f" --nats-dir {shlex.quote(nats_dir)}" if nats_dir else ""
    return _CHANGING_COMMAND.sub(lambda match: f"{prefix}{match[0]}{suffix}", remedy)


def _format_new_installation(facts: ClusterFacts, domain: str) -> str:
    """Return `mcs install` with the settings that it otherwise reads from the installed agent."""
    name, context = facts.name or facts.configured_name, facts.kubectl_context
    words = [f"{name}={context}" if name else context]
    if SOURCE not in facts.roles:
        words += ["--target-only"]
    elif TARGET not in facts.roles:
        words += ["--set", "agent.roles={source}"]
    if facts.has_relay or any(each.name == RELAY_APP for each in facts.workloads):
        words += ["--relay"]
    if domain not in {"", DEFAULT_DOMAIN}:
        words += ["--set", f"domain={domain}"]
    return f"{format_shell_command('mcs', 'install', *words)}    # add --image and your options"


def _format_chart_remedy(context: str, installer: Installer, value: str = "") -> str:
    """Return the remedy for objects from Helm, from a GitOps tool or from `kubectl apply`."""
    if not installer.helm_release:
        # Only the user's own files have the settings of such an installation.
        change = f", with the value {value}" if value else ""
        return f"apply your manifests for this version of mcs, or sync your GitOps tool{change}"
    command = format_shell_command(
        *("helm", "--kube-context", context, "-n", installer.helm_namespace, "upgrade"),
        *(installer.helm_release, "deploy/helm/mcs", "--reset-then-reuse-values"),
        *(("--set", value) if value else ()),
    )
    return f"{command}    # use the chart of the image's version. Helm 4 may need --force-conflicts"


def _format_manifests_command(facts: ClusterFacts) -> str:
    """Return the command that applies the objects of an agent that runs outside its cluster.

    `mcs install` does not suit such an agent, because it requires that pods can reach NATS.
    """
    words = ["--cluster", facts.name or facts.configured_name or "NAME"]
    words += [f"--{role}" for role in facts.roles if len(facts.roles) == 1]
    if facts.domain not in {"", DEFAULT_DOMAIN}:
        words += ["--domain", facts.domain]
    if facts.namespace != NAMESPACE:
        words += ["--namespace", facts.namespace]
    apply = format_kubectl_command(facts.kubectl_context, "apply", "-f", "-")
    generate = format_shell_command("mcs", "manifests", "agent", *words)
    return f"{generate} | {apply}    # and your other options"
