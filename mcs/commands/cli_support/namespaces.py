"""The options `-n/--namespace` and `-A/--all-namespaces`, which work as in kubectl."""

from __future__ import annotations

from collections.abc import Callable

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.options import F, combine_options, option_with_env_var


def namespace_option(
    help_text: str = "Namespace. Default: that of your kubeconfig context, or else `default`.",
) -> Callable[[F], F]:
    """Return a decorator that adds the option `-n/--namespace` to a command.

    If the user omits the option, the command receives an empty string, which `resolve_namespace`
    turns into the default namespace.
    """
    # This option reads no environment variable. Its variable would be `MCS_NAMESPACE`, which
    # already names the namespace in which mcs itself is installed.
    return option_with_env_var(
        "--namespace NAME",
        envvar=None,
        help=help_text,
        shell_complete=name_completion.create_name_completer(
            lambda state: (proxy.namespace for proxy in state.backlog.proxies.values())
        ),
    )


all_namespaces_option: Callable[[F], F] = option_with_env_var(
    "--all-namespaces", "-A", is_flag=True, envvar=None, help="Include all namespaces."
)

namespace_options: Callable[[F], F] = combine_options(namespace_option(), all_namespaces_option)


def resolve_namespace(
    namespace: str, *, all_namespaces: bool = False, kubeconfig: str = "", context: str = ""
) -> str:
    """Return the namespace that a command applies to, or "" for all namespaces.

    As in kubectl, `-A` overrides `-n`. Without either option, the namespace is that of the
    kubeconfig context, or else `default`.
    """
    from mcs.adapters.kubernetes.kubeconfig_files import find_context_namespace

    if all_namespaces:
        return ""
    return namespace or find_context_namespace(kubeconfig, context) or "default"
