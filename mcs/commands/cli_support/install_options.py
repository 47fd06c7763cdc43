"""The options and arguments that the commands for installing mcs share."""

from __future__ import annotations

import click

import mcs
from mcs.commands.cli_support.option_types import IMAGE
from mcs.commands.cli_support.options import (
    option_with_env_var,
)

image_option = option_with_env_var(
    "--image",
    metavar="IMAGE",
    type=IMAGE,
    default=mcs.IMAGE,
    help="Container image of mcs, built from the Dockerfile. Prefer a digest: "
    "REGISTRY/mcs@sha256:…",
)
replicas_option = option_with_env_var(
    "--replicas",
    type=click.IntRange(1, 9),
    default=2,
    help="Number of replicas. One replica is active, and the others are on standby.",
)
relay_option = option_with_env_var(
    "--relay",
    is_flag=True,
    help="Also deploy the relay, which gives remote pods an address in their source cluster, and "
    "lets them reach the Services and the API server of that cluster.",
)
nats_dir_option = option_with_env_var(
    "--nats-dir FOLDER",
    help="Folder with the CA, the files of nats-server and all credentials. Default: "
    "~/.config/mcs/nats.",
)
contexts_argument = click.argument("clusters", metavar="CONTEXT…", nargs=-1, required=True)
