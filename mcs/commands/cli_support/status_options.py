"""The options that filter the output of `mcs status` and `mcs replay`."""

from __future__ import annotations

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.namespaces import all_namespaces_option, namespace_option
from mcs.commands.cli_support.options import combine_options, option_with_env_var

status_filter_options = combine_options(
    namespace_option("Show only the pods of this namespace. Default: all namespaces."),
    all_namespaces_option,
    # Ignore the variable MCS_CLUSTER, which may be set for other commands.
    option_with_env_var(
        "--cluster NAME",
        envvar=None,
        help="Show only this cluster, the pods that run in it, and the Pending pods.",
        shell_complete=name_completion.clusters,
    ),
)
