"""`mcs query-server`: answers the queries of users who have only a kubeconfig."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support.options import (
    format_help_epilog,
    nats_options,
    pop_log_source,
    process_options,
)
from mcs.commands.cli_support.processes import (
    STOPPING_NOTE,
    run_until_stopped,
    to_process_settings,
)


@click.command(
    "query-server",
    epilog=format_help_epilog(
        ("mcs query-server", "run in a pod, as deployed by `mcs install`"), notes=STOPPING_NOTE
    ),
)
@nats_options
@process_options
def query_server(**options: Any) -> None:
    """Answer the queries of users who have only a kubeconfig.

    The query server answers `kubectl mcs get pods`, `kubectl mcs why` and `kubectl mcs ask`. It
    receives each query through the agent in the user's cluster. Users get answers only about
    namespaces in which RBAC lets them list pods.

    Scheduling does not depend on the query server.
    """
    from mcs.app.query_server import run_query_server

    work = run_query_server(pop_log_source(options, "scheduler"), to_process_settings(options))
    run_until_stopped("query-server", options, work)
