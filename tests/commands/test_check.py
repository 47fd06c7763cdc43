"""`mcs check` ends with exit code 9 if a check fails, and prints the remedy, also as JSON."""

import asyncio
import json

import pytest
from click.testing import CliRunner

from mcs.commands.check import EXIT_CHECK_FAILED, check
from mcs.testing.nats_server import embedded_server

pytestmark = pytest.mark.live


@pytest.mark.parametrize("as_json", [False, True])
async def test_a_problem_is_printed_with_its_remedy(tmp_path, as_json):
    async with embedded_server(tmp_path) as server:
        words = ["--nats", server.url, "--kubeconfig", "/there/is/none"]
        words += ["--json"] if as_json else []
        done = await asyncio.to_thread(CliRunner().invoke, check, words)

    assert done.exit_code == EXIT_CHECK_FAILED
    if as_json:
        found = {each["check"]: each for each in json.loads(done.output)}
        assert found["nats-server"]["level"] == "ok"
        assert found["streams"]["problems"][0]["remedy"] == "mcs streams apply"
    else:
        assert "  ✓ nats-server responds\n" in done.output
        assert "\n      mcs streams apply\n" in done.output
