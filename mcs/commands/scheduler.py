"""`mcs scheduler`: runs a scheduler, active or standby."""

from __future__ import annotations

from typing import Any

import click
import msgspec

from mcs.commands.cli_support.options import (
    epilog,
    log_source,
    nats_options,
    option,
    process_options,
    typed,
)
from mcs.commands.cli_support.processes import (
    STOPPING_NOTE,
    run_until_stopped,
    to_process_settings,
)


@click.command(
    epilog=epilog(
        ("mcs scheduler", ""),
        ("mcs scheduler --lost-after 120", "for clusters with unreliable networks"),
        ("mcs scheduler --score prefer:onprem", "use other clusters when onprem is full"),
        ("mcs scheduler --rehearse binpack", "what would another policy choose?"),
        notes=STOPPING_NOTE,
    )
)
@nats_options
@process_options
@option(
    "--score POLICY",
    default="most-replicas",
    help="Which of the clusters where a pod fits gets it: most-replicas, binpack, spread, "
    "cheapest, prefer-home, prefer:CLUSTER,CLUSTER,… or a blend such as 2*most-replicas+spread "
    "(policy).",
)
@option(
    "--lost-after SECONDS",
    "lost_after_s",
    type=click.IntRange(min=10),
    default=40,
    help="A cluster without a heartbeat for so long is lost (policy).",
)
@option(
    "--stuck-after SECONDS",
    "stuck_after_s",
    type=click.IntRange(min=1),
    default=30,
    help="A pod that cannot start for so long is tried in another cluster (policy).",
)
@option(
    "--grow-after SECONDS",
    "grow_after_s",
    type=click.IntRange(min=0),
    default=0,
    help="A pod that fits nowhere waits so long for others to end, before a cluster adds a node "
    "for it (policy).",
)
@option(
    "--grow-within SECONDS",
    "grow_within_s",
    type=click.IntRange(min=1),
    default=600,
    help="A pod that waits for a new node for so long is tried in another cluster (policy).",
)
@option(
    "--backoff SECONDS",
    "backoff_s",
    type=click.IntRange(min=1),
    default=10,
    help="First wait before a pod is tried again in a cluster that rejected it (policy).",
)
@option(
    "--backoff-max SECONDS",
    "backoff_max_s",
    type=click.IntRange(min=1),
    default=300,
    help="Longest such wait (policy).",
)
@option(
    "--snapshot-every SECONDS",
    "snapshot_every_s",
    type=click.IntRange(min=0),
    default=300,
    help="Interval between snapshots of the state, for faster starts. 0: none, and no trimming.",
)
@option(
    "--keep HOURS",
    type=click.FloatRange(min=1),
    default=48.0,
    help="How long events stay in NATS at least; export them to keep them longer.",
)
@option(
    "--log-limit MIB",
    type=click.IntRange(min=0),
    default=0,
    help="Space for the log in NATS: beyond 80%, events are kept for less time. 0: no limit.",
)
@option(
    "--rehearse POLICY",
    help="Only rehearse this policy: follow the log beside the other schedulers, never become "
    "active, and report every hour where it would have placed pods.",
)
def scheduler(**options: Any) -> None:
    """Run a scheduler. Several may run: one is active, the others stand by.

    Options marked (policy) apply to the whole federation: the scheduler that becomes active records
    them in the log. Give all schedulers the same.
    """
    from mcs.app.scheduler import run_rehearsal, run_scheduler
    from mcs.decisions.policies.registry import scoring
    from mcs.settings import SchedulerSettings

    scoring(options["score"])  # fail now, not when this scheduler becomes active
    source = log_source(options, "scheduler")
    if (policy := options.pop("rehearse")) or typed("rehearse"):
        scoring(policy)  # refuses an empty one: --rehearse "$POLICY" must not place pods
        run_until_stopped(
            "scheduler", options, run_rehearsal(source, policy, to_process_settings(options))
        )
        return
    options |= {"keep_s": options["keep"] * 3600, "log_limit_bytes": options["log_limit"] << 20}
    settings = msgspec.convert({**options, "policy": options}, SchedulerSettings)
    run_until_stopped(
        "scheduler", options, run_scheduler(source, settings, to_process_settings(options))
    )
