"""`mcs why --compare` on an exported log."""

import json
import re

import pytest

from mcs import cli
from mcs.events.observations import NodeGone
from tests.log_builder import node
from tests.planning.histories import RunningPodsWorld
from tests.stored_log import exported


def test_mcs_why_with_the_compare_option_lists_the_pods_that_used_up_the_free_capacity(
    tmp_path, capsys, monkeypatch
):
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=4000), node("n2", cpu=4000), node("n3", cpu=4000))
    world.wait(60)
    world.capacity("c1", NodeGone(name="n3"))
    world.submit("c1", ("eval-1", 9999, 4000), ("eval-2", 9999, 4000))
    world.wait(60)
    world.submit("c1", ("late", 1, 2000))
    log = exported(world, tmp_path / "log")
    monkeypatch.setenv("COLUMNS", "160")
    command = ["why", "default/pod-late", "--log", log, "--compare", "90s"]

    def call(*more):
        with pytest.raises(SystemExit) as end:
            cli.main([*command, *more])
        assert not end.value.code
        return capsys.readouterr().out

    assert re.search(
        r"c1 +3 → 0 +namespace default of c1: 2 nodes since 2023-11-14 22:14; 1 node removed",
        call(),
    )
    (story,) = json.loads(call("--json"))
    (row,) = story["compared"]["clusters"]
    assert (row["before"], row["now"], row["gone"]) == (3, 0, 1)
    assert row["verdict_before"] == {"verdict": "fits"}
