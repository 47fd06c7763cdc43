"""Tests for the bandwidth limiter and for the options that set the limits."""

import asyncio

import click
import pytest

from mcs.commands.cli_support.tunnel_options import to_tunnel_limits, tunnel_options
from mcs.testing.virtual_time import VirtualClock
from mcs.tunnel.limits import BURST_S, MIB, BandwidthLimiter, PeerBudget, TunnelLimits


@pytest.mark.virtual_time
async def test_the_bandwidth_limiter_allows_a_burst_and_then_enforces_the_rate():
    clock = VirtualClock()
    limiter = BandwidthLimiter(clock, 100.0)

    async def measure(*sizes):
        started_s = clock.monotonic()
        for size in sizes:
            limiter.count(size)
            await limiter.wait()
        return clock.monotonic() - started_s

    assert await measure(100, 100 * (BURST_S - 1)) == 0
    assert await measure(*[50] * 20) == 10
    # A long pause must not allow more than one burst.
    await asyncio.sleep(60)
    assert await measure(100 * BURST_S + 500) == 5


def parse(arguments):
    command = click.command("relay")(tunnel_options(lambda **options: to_tunnel_limits(options)))
    return command.main(arguments.split(), standalone_mode=False)


def test_a_limit_for_one_cluster_overrides_the_limit_for_all():
    limits = parse("--peer-connections edge=5 --peer-connections 100 --peer-bandwidth edge=2")

    assert parse("") == TunnelLimits()
    assert [PeerBudget(name, limits, None).max_connections for name in ("edge", "c2")] == [5, 100]
    assert limits.bytes_per_second_by_cluster == (("edge", 2 * MIB),)


@pytest.mark.parametrize("value", ["0", "-1", "1.5", "10Mi", "=5", "edge=", "Edge=5"])
def test_an_invalid_limit_is_rejected(value):
    with pytest.raises(click.BadParameter, match="use a positive number"):
        parse(f"--peer-bandwidth={value}")
