"""`mcs scheduler`: runs a scheduler, active or standby."""

from __future__ import annotations

from typing import Any

import click
import msgspec

import mcs
from mcs.commands.cli_support.options import (
    format_help_epilog,
    is_on_command_line,
    nats_options,
    option_with_env_var,
    pop_log_source,
    process_options,
)
from mcs.commands.cli_support.policy_options import scheduler_policy_options
from mcs.commands.cli_support.processes import (
    STOPPING_NOTE,
    run_until_stopped,
    to_process_settings,
)


@click.command(
    epilog=format_help_epilog(
        ("mcs scheduler", ""),
        ("mcs scheduler --lost-after 120", "for clusters with unreliable networks"),
        ("mcs scheduler --score prefer:onprem", "use other clusters when onprem is full"),
        ("mcs scheduler --weight prod-a=3", "give prod-a three times the share of others"),
        notes=STOPPING_NOTE,
    )
)
@nats_options
@process_options
@scheduler_policy_options
@option_with_env_var(
    "--snapshot-every SECONDS",
    "snapshot_every_s",
    type=click.IntRange(min=0),
    default=300,
    help="Interval between snapshots of the state, which speed up restarts. 0 disables snapshots "
    "and the deletion of old events.",
)
@option_with_env_var(
    "--keep HOURS",
    type=click.FloatRange(min=1),
    default=48.0,
    help="Minimum time for which NATS retains events. To keep them longer, use `mcs export`.",
)
@option_with_env_var(
    "--log-limit MIB",
    type=click.IntRange(min=0),
    default=0,
    help="Size limit for the event log. Above 80% of the limit, the retention time is reduced. "
    "0 disables the limit.",
)
@option_with_env_var(
    "--hold-schema SCHEMA",
    type=click.IntRange(min=0),
    default=0,
    help="Keep writing this event schema after an upgrade, so that you can roll back to the "
    "release that uses it. `mcs version` shows the active schema. 0 activates the newest schema.",
)
@option_with_env_var(
    "--rehearse POLICY",
    hidden=True,
    help="Try this policy without placing pods. The process reads the event log, never becomes "
    "active, and reports every hour where it would have placed pods.",
)
def scheduler(**options: Any) -> None:
    """Run a scheduler.

    You can run several replicas. One replica is active, and the others are on standby.

    Give all replicas the same values for the options that --help marks with "(policy)". Otherwise,
    a failover changes how pods are scheduled. The same applies to --hold-schema.
    """
    from mcs.adapters.process.source_commit import identify_build
    from mcs.app.scheduler import run_scheduler, run_scheduler_dry_run
    from mcs.decisions.policies.registry import parse_scoring_policy
    from mcs.events.held_schemas import check_policy_allows_hold, check_schema_is_holdable
    from mcs.events.weights import merge_weights, parse_weights
    from mcs.settings import SchedulerSettings

    # Reject an invalid policy at startup. A standby would otherwise fail only when it takes over.
    parse_scoring_policy(options["score"])
    options |= {
        "weights": merge_weights(parse_weights(options["weights"])),
        "inherits_fair_sharing": options["fair_sharing"] is None,
        "fair_sharing": bool(options["fair_sharing"]),
    }
    source = pop_log_source(options, "scheduler")
    if (policy := options.pop("rehearse")) or is_on_command_line("rehearse"):
        # `--rehearse "$POLICY"` passes an empty policy if the shell variable is unset. That mistake
        # must not start a real scheduler that places pods. An empty policy therefore also takes
        # this branch, and this call rejects it as invalid.
        parse_scoring_policy(policy)
        run_until_stopped(
            "scheduler",
            options,
            run_scheduler_dry_run(source, policy, to_process_settings(options)),
        )
        return
    options |= {"keep_s": options["keep"] * 3600, "log_limit_bytes": options["log_limit"] << 20}
    derived = {"policy": options, "build": identify_build(mcs.__version__)}
    settings = msgspec.convert(options | derived, SchedulerSettings)
    if settings.hold_schema:
        assert settings.policy is not None, "the options always give a policy"
        check_schema_is_holdable(settings.hold_schema)
        check_policy_allows_hold(settings.hold_schema, settings.policy)
    run_until_stopped(
        "scheduler", options, run_scheduler(source, settings, to_process_settings(options))
    )
