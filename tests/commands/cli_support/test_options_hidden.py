"""Rarely needed options are hidden from the help, but they and their variables still work."""

import asyncio

import click
import msgspec
import pytest
from click.testing import CliRunner

from mcs.cli import mcs_group
from mcs.commands.cli_support.options import nats_options, pop_log_source
from mcs.testing.nats_server import embedded_server

LOGIN = {
    f"--nats-{name}": f"my-{name}"
    for name in ("creds", "nkey", "user", "password", "ca", "cert", "key")
}
HIDDEN = {
    "status": {*LOGIN},
    "agent": {*LOGIN, "--webhook-service", "--webhook-secret"},
    "estimate": {"--separate", "--no-separate"},
}


def variable(option):
    return "MCS_" + option.strip("-").upper().replace("-", "_")


@pytest.mark.parametrize("command", HIDDEN)
def test_hidden_options_are_not_in_the_help(command):
    done = CliRunner().invoke(mcs_group, [command, "--help"])

    assert "--help" in done.output
    assert HIDDEN[command] & set(done.output.split()) == set()


@pytest.mark.parametrize("by_variable", [False, True])
def test_login_options_that_are_hidden_from_the_help_still_set_the_nats_credentials(by_variable):
    found = []

    @click.command()
    @nats_options
    def command(**options):
        found.append(pop_log_source(options))

    words = [] if by_variable else [word for pair in LOGIN.items() for word in pair]
    variables = {variable(name): value for name, value in LOGIN.items()} if by_variable else {}
    done = CliRunner().invoke(command, words, env=variables, catch_exceptions=False)

    assert done.exit_code == 0, done.output
    assert msgspec.structs.astuple(found[0].credentials) == tuple(LOGIN.values())


@pytest.mark.live
def test_a_command_can_log_in_to_nats_with_a_user_name_and_password(tmp_path):
    conf = tmp_path / "nats.conf"
    conf.write_text(
        'authorization { user: ann, password: secret }\njetstream { store_dir: "./data" }\n'
    )

    def apply(url, *words, **variables):
        arguments = ["streams", "apply", "--nats", url, *words]
        return CliRunner().invoke(mcs_group, arguments, env=variables)

    async def ask():
        async with embedded_server(tmp_path / "store", config=conf) as server:
            flags = ("--nats-user", "ann", "--nats-password", "secret")
            variables = {"MCS_NATS_USER": "ann", "MCS_NATS_PASSWORD": "secret"}
            return [
                await asyncio.to_thread(apply, server.url),
                await asyncio.to_thread(apply, server.url, *flags),
                await asyncio.to_thread(lambda: apply(server.url, **variables)),
            ]

    refused, created, correct = asyncio.run(ask())

    assert refused.exit_code != 0
    assert created.output.count("created") == 3
    assert correct.output.count("correct") == 3
