"""The options and arguments that the commands for installing mcs share."""

from __future__ import annotations

import click

import mcs
from mcs.commands.cli_support.option_types import IMAGE
from mcs.commands.cli_support.options import (
    option_with_env_var,
)

_IMAGE_HELP = (
    "Container image of mcs, built from the Dockerfile. Prefer a digest: REGISTRY/mcs@sha256:…"
)
_REPLICAS_HELP = "Number of replicas. One replica is active, and the others are on standby."
_REPLICAS = click.IntRange(1, 9)

image_option = option_with_env_var("--image IMAGE", type=IMAGE, default=mcs.IMAGE, help=_IMAGE_HELP)
replicas_option = option_with_env_var("--replicas", type=_REPLICAS, default=2, help=_REPLICAS_HELP)
kept_image_option = option_with_env_var(
    "--image IMAGE",
    type=IMAGE,
    help=f"{_IMAGE_HELP} Default: the installed image, or {mcs.IMAGE}.",
)
kept_replicas_option = option_with_env_var(
    "--replicas", type=_REPLICAS, help=f"{_REPLICAS_HELP} Default: the installed number, or 2."
)
relay_option = option_with_env_var(
    "--relay",
    is_flag=True,
    help="Also deploy the relay, which gives remote pods an address in their source cluster, and "
    "lets them reach the Services and the API server of that cluster.",
)
query_group_option = option_with_env_var(
    "--query-group",
    metavar="GROUP",
    multiple=True,
    help="Group whose users may run `kubectl mcs` for the pods that they can list. May be "
    "repeated. Default: system:authenticated, which some clusters forbid.",
)
PROXY_SECRET_HELP = (
    "Secret in the namespace of mcs with the key HTTPS_PROXY, and optionally NO_PROXY, or '' for "  # noqa: S105 (a help text)
    "none. The pods use that proxy if they cannot reach NATS directly."
)
nats_dir_option = option_with_env_var(
    "--nats-dir FOLDER",
    help="Folder with the CA, the files of nats-server and all credentials. Default: "
    "~/.config/mcs/nats.",
)
contexts_argument = click.argument("clusters", metavar="CONTEXT…", nargs=-1, required=True)
