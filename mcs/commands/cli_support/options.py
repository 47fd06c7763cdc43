"""Options that several commands share. Each can be set by an environment variable ``MCS_…``."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, TypeVar

import click
from click.shell_completion import CompletionItem

F = TypeVar("F", bound=Callable[..., Any])

VARIABLES: Final = "Environment variables set options, too: MCS_NATS_DIR sets --nats-dir."

LARGEST: Final = 2**53
"""The largest number of an option: JSON holds it exactly, and its milliseconds fit the log."""

_OTHER_LOGINS: Final = {
    "creds_file": "--nats-creds FILE",
    "nkey_file": "--nats-nkey FILE",
    "user": "--nats-user NAME",
    "password": "--nats-password TEXT",
    "tls_ca": "--nats-ca FILE",
    "tls_cert": "--nats-cert FILE",
    "tls_key": "--nats-key FILE",
}
"""Logins without a folder of `mcs nats`. They work, but members need none: `--help` is silent."""

_PATHS: Final = {"FILE": "file", "FOLDER": "dir", "DIR": "dir"}


def option(name: str, *more: str, **settings: Any) -> Callable[[F], F]:
    """A click option with its environment variable, ``--metrics-port`` → ``MCS_METRICS_PORT``.

    ``name`` is what `--help` shows: ``--metrics-port PORT``. Without a type, that is a text, by
    default an empty one. ``envvar=None``: no variable, for a command that got the option later than
    others, and would do something else where their variable is set.
    """
    name, _, value = name.partition(" ")
    if value:
        settings["metavar"] = value
        if not settings.keys() & {"type", "multiple", "required"}:
            settings.setdefault("default", "")
    flag = name.partition("/")[0].removeprefix("--")
    settings.setdefault("envvar", _variable(flag))
    settings.setdefault("show_default", settings.get("default") not in (None, "", ()))
    if isinstance(settings.get("type"), click.IntRange | click.FloatRange):
        settings.setdefault("callback", _countable)
    if settings.get("metavar") in _PATHS:
        settings.setdefault("shell_complete", _path)
    return click.option(name, *more, **settings)


def _variable(flag: str) -> str:
    return "MCS_" + flag.removeprefix("--").upper().replace("-", "_")


def _countable(
    _context: click.Context, _parameter: click.Parameter, value: float | None
) -> float | None:
    """Refuse what is within a range, and no number to work with: ``nan``, or ``1e300``."""
    if value is not None and not abs(value) <= LARGEST:  # nan is not less either
        raise click.BadParameter(f"{value} is not a number up to {LARGEST:,}.")
    return value


def _path(
    _context: click.Context, parameter: click.Parameter, typed: str
) -> list[CompletionItem[str]]:
    """Lets the shell complete a path."""
    return [CompletionItem(typed, type=_PATHS[str(parameter.metavar)])]


def together(*options: Callable[[F], F]) -> Callable[[F], F]:
    """Several options as one decorator, in the order given."""

    def decorate(function: F) -> F:
        for each in reversed(options):
            function = each(function)
        return function

    return decorate


nats_options: Callable[[F], F] = together(
    option("--nats URL", help="NATS servers, separated by commas. Default: as in --nats-dir."),
    option(
        "--nats-dir FOLDER",
        help="Folder of `mcs nats init`, or of one member's credentials. Default: "
        "~/.config/mcs/nats, unless --nats is given.",
    ),
    *(option(flag, name, hidden=True) for name, flag in _OTHER_LOGINS.items()),
)

reading_options: Callable[[F], F] = together(
    nats_options,
    option("--demo-dir DIR", help="Read the log of `mcs demo` in DIR."),
    option("--log FOLDER", "folder", help="Read the log that `mcs export` wrote to FOLDER."),
)

at_option: Callable[[F], F] = option(
    "--at MOMENT",
    help="90s or 10m ago, an RFC 3339 time, or a position: dec:45, cycle:45, obs:678.",
)

json_option: Callable[[F], F] = option("--json", "as_json", is_flag=True, help="Print JSON.")

by_option: Callable[[F], F] = option(
    "--by NAME", help="Your name in the log. Default: your user name."
)

process_options: Callable[[F], F] = together(
    option(
        "--metrics-port PORT",
        type=click.IntRange(0, 65535),
        default=0,
        help="Serve /metrics, /healthz and /readyz. 0: off.",
    ),
    option(
        "--log-format",
        type=click.Choice(["plain", "json"]),
        default="plain",
        help="Format of log lines on standard error.",
    ),
    option(
        "--log-level",
        type=click.Choice(["debug", "info", "warning", "error"]),
        default="info",
        help="Lowest level that is logged.",
    ),
)


def typed(name: str) -> bool:
    """Whether a parameter of the running command was given on its command line."""
    source = click.get_current_context().get_parameter_source(name)
    return source is click.core.ParameterSource.COMMANDLINE


def log_source(options: dict[str, Any], role: str = "operator", name: str = "default") -> Any:
    """Remove the options about the log from a command's options, and return them as one value. The
    command connects as the member ``name`` with this ``role``.
    """
    from mcs.adapters.nats.credentials import Credentials
    from mcs.app.log_source import LogSource
    from mcs.deployment.nats_accounts import NatsMember, NatsRole

    credentials = Credentials(**{name: options.pop(name) for name in _OTHER_LOGINS})
    places = {"nats": "--nats", "demo_dir": "--demo-dir", "folder": "--log"}
    named = [name for name in places if typed(name)]
    if len(named) > 1:
        flags = " and ".join(places[name] for name in named)
        raise click.UsageError(f"{flags} cannot be combined: leave out all but one")
    if named:  # options take precedence over environment variables
        options |= {name: "" for name in ("demo_dir", "folder") if name not in named}
    return LogSource(
        url=options.pop("nats"),
        nats_dir=options.pop("nats_dir"),
        member=NatsMember(NatsRole(role), name),
        needs=NatsRole.AUDITOR if role == "operator" else NatsRole(role),
        folder=options.pop("folder", ""),
        demo_dir=options.pop("demo_dir", ""),
        credentials=credentials,
    )


def epilog(*examples: tuple[str, str], notes: str = "") -> str:
    """The end of a command's help: examples, each with an explanation or an empty text."""
    width = max((len(typed) for typed, meaning in examples if meaning), default=0) + 2
    lines = [f"  {typed:<{width}}{meaning}".rstrip() for typed, meaning in examples]
    return "\n\n".join(filter(None, ("\b\nExamples:\n" + "\n".join(lines), notes, VARIABLES)))
