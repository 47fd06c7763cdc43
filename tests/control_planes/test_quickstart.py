"""Runs the commands of the quickstart in order, as a new user types them.

Two clusters with real kubelets replace the kind clusters. A comment on the page gives the reason
for each command that is not run.
"""

import re
from pathlib import Path

import pytest

from tools.cluster.fresh_clusters import FreshClusters
from tools.polling import eventually

PAGE = (Path(__file__).parents[2] / "docs" / "quickstart.md").read_text()
BLOCK = re.compile(
    r"(?:^<!-- (?P<note>[^\n]+) -->\n)?^```console\n(?P<text>.*?)^```$", re.MULTILINE | re.DOTALL
)
UNTIL = "until it says: "
NOT_RUN = "not run here: "
SOON_S = 180.0


def blocks():
    """Yield the note and the commands of each block, in order."""
    for found in BLOCK.finditer(PAGE):
        lines = re.split(r"(?<!\\)\n", found["text"])  # a backslash continues a line
        yield found["note"] or "", [line[2:] for line in lines if line.startswith("$ ")]


def test_every_code_block_in_the_quickstart_can_be_parsed_by_the_test_runner():
    assert list(blocks())
    for note, commands in blocks():
        assert commands
        assert not note or note.startswith((UNTIL, NOT_RUN)), note
        assert not note.startswith(UNTIL) or len(commands) == 1


async def perform(clusters, command, wanted):
    """Run a command; repeat it until its output contains `wanted`, if given."""

    async def attempt():
        code, output = await clusters.run(command)
        assert wanted or code == 0, f"$ {command}\n{output}"
        return code, output

    await eventually(
        attempt,
        accept=lambda result: result[0] == 0 and wanted in result[1],
        what=f"{wanted!r} in the output of {command}",
        timeout_s=SOON_S,
    )


@pytest.mark.kubernetes
@pytest.mark.needs("containerd")
@pytest.mark.timeout(1200)  # Starting two clusters and installing mcs takes minutes.
async def test_the_quickstart_works_as_written_and_leaves_nothing_behind():
    async with FreshClusters("c1", "c2") as clusters:
        before = await clusters.objects()
        for note, commands in blocks():
            if not note.startswith(NOT_RUN):
                for command in commands:
                    await perform(clusters, command, note.removeprefix(UNTIL))

        after = await clusters.objects()
        assert {name: after[name] ^ before[name] for name in before} == {"c1": set(), "c2": set()}
        assert not (clusters.folder / ".config/mcs/nats").exists()
