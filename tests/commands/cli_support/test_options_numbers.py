"""No number and no time that a user can type ends in a traceback."""

import asyncio

import click
import pytest

from mcs import cli
from mcs.commands.cli_support.options import LARGEST
from mcs.errors import BadSettings
from mcs.events.decisions import Policy
from mcs.log.moments import parse_moment
from mcs.text.amounts import format_clock_time, parse_since_ns
from tests import reference
from tests.adapters.archive.exports import export_to_folder
from tests.support.logs import WorldLog
from tests.support.pod_lives import whole_life

NUMBERS = [
    (command, option)
    for _, command in reference.walk(reference.mcs_group)
    for option in command.params
    if isinstance(option.type, click.IntRange | click.FloatRange | click.types.IntParamType)
]
ABSURD = ["nan", "-nan", "inf", "-inf", "1e400", "9" * 30, "9" * 5000, "-" + "9" * 30, "1e300", ""]


@pytest.mark.parametrize("typed", ABSURD, ids=lambda typed: typed[:9] or "empty")
def test_every_option_refuses_what_is_no_number(typed):
    assert len(NUMBERS) > 20
    for command, option in NUMBERS:
        with pytest.raises(click.BadParameter):
            option.process_value(click.Context(command), typed)


def test_the_log_holds_the_largest_number_of_an_option():
    assert LARGEST * 1000 < 2**63
    assert Policy(lost_after_s=LARGEST).lost_after_s == LARGEST


@pytest.mark.parametrize(
    "typed",
    [
        "9" * 20 + "s",
        "9" * 400 + "d",
        "0001-01-01",
        "9999-12-31T23:59:59-14:00",
        "0001-01-01T00+14:00",
    ],
    ids=lambda typed: typed[-20:],
)
def test_any_time_can_be_shown(typed):
    assert format_clock_time(parse_since_ns(typed, 1e9), date=True)


@pytest.mark.parametrize("typed", ["dec:" + "9" * 5000, "nan", "infs", "1e9s", "-5s", "9s9s"])
def test_what_is_no_moment_is_refused(typed):
    with pytest.raises(BadSettings):
        parse_moment(typed, 1e9)


@pytest.mark.parametrize("typed", ["9" * 20 + "s", "dec:" + "9" * 19, "9999-12-31T23:59:59-14:00"])
async def test_a_moment_outside_the_log_is_named(typed, tmp_path, capsys):
    await export_to_folder(WorldLog(whole_life()).broker, tmp_path / "log")

    def run():
        with pytest.raises(SystemExit) as end:
            cli.main(["replay", "--log", str(tmp_path / "log"), "--at", typed])
        return end.value.code

    assert await asyncio.to_thread(run) == 5
    assert capsys.readouterr().err.startswith("mcs: ")
