"""`mcs demo`: runs mcs with two simulated clusters on this machine."""

from __future__ import annotations

from pathlib import Path

import click

from mcs.commands.cli_support.options import format_help_epilog, option_with_env_var


@click.command(
    epilog=format_help_epilog(
        ("mcs demo", "takes a minute and a half"),
        ("mcs demo --speed 10", ""),
        ("mcs log --demo-dir ./mcs-demo", "read the demo's log afterwards"),
    )
)
@option_with_env_var("--dir DIR", default="mcs-demo", help="Folder for the logs of all runs.")
@option_with_env_var("--fresh", is_flag=True, help="Delete the logs of earlier runs.")
@option_with_env_var(
    "--speed FACTOR",
    type=click.FloatRange(min=0.1, max=100),
    default=1.0,
    help="Speed of the simulated clusters.",
)
@option_with_env_var("--plain", is_flag=True, help="Print plain lines instead of the live view.")
def demo(*, dir: str, fresh: bool, speed: float, plain: bool) -> None:
    """Run mcs with two simulated clusters and a real nats-server, on this machine.

    The demo runs ten pods in one cluster, then ten pods across both clusters, and then a DAG with
    one step that is pinned to a cluster. The log remains in DIR, where other commands can read it.
    """
    import shutil
    import sys

    from rich.console import Console

    from mcs.demo.run import DemoSettings, run_demo

    invoked_as = "python -m mcs" if sys.argv[0].endswith(".py") else sys.argv[0]
    program = "mcs" if shutil.which("mcs") else invoked_as
    settings = DemoSettings(
        folder=Path(dir), fresh=fresh, speed=speed, plain=plain, program=program
    )
    results = run_demo(settings, Console(highlight=False))
    if not all(each.succeeded for each in results):
        raise click.ClickException(f"not every pod succeeded: see `mcs log --demo-dir {dir}`")
