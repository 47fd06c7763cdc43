"""Builds the options of `mcs install` from arguments of `--set`."""

import click

from mcs.cli import mcs_group
from mcs.commands.cli_support.install_values import add_values, read_values
from mcs.install.plan import InstallOptions


def parse_options(*assignments, clusters=("c1",), files=(), **flags):
    with click.Context(mcs_group):
        return add_values(
            InstallOptions(clusters=clusters, **flags), read_values(files, assignments)
        )
