"""The Python API works as docs/reference/python-api.md describes it."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from mcs.errors import BadSettings
from mcs.history import History, Listener, NotInLog, WhatIfScenarios, open_history
from tests.docs.pages import read_page

PAGE = read_page("reference/python-api.md")
EXPORTS = Path(__file__).parent / "histories/exports"
WHOLE = EXPORTS / "459e564/whole"


def test_the_documented_example_audits_a_stored_export():
    (example,) = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)

    done = subprocess.run(
        [sys.executable, "-c", example, WHOLE], capture_output=True, text=True, check=True
    )

    assert done.stderr == ""
    assert done.stdout.splitlines() == [
        "verified up to cycle 85",
        "7 placements from cluster1 in cluster2",
        "cluster1/kube-system: 0.037 core hours",
        "cluster2/kube-system: 0.015 core hours",
        "cluster1/default: 0.012 core hours",
    ]


async def test_the_rows_of_a_usage_report_count_only_elected_pods():
    async with open_history(WHOLE) as log:
        (row,) = (await log.usage(by=["source", "namespace"])).rows

    assert (row.source, row.namespace, round(row.core_hours, 3)) == ("cluster1", "default", 0.012)


def test_every_documented_method_exists_with_its_parameters():
    methods = re.findall(r"^\| `(\w+)\((.*?)\)`", PAGE.partition("## Methods")[2], re.MULTILINE)

    assert len(methods) > 10
    for name, parameters in methods:
        assert re.findall(r"\w+", parameters) == list(getattr(History, name).__annotations__)[:-1]


def test_importing_mcs_does_not_import_the_python_api():
    code = "import sys, mcs.cli; print({'mcs.history', 'mcs.query.history'} & set(sys.modules))"

    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)

    assert done.stdout == "set()\n"


async def test_queries_report_through_callbacks_and_print_nothing(capfd):
    progress, notices = [], []
    async with open_history(WHOLE, on_progress=progress.append, on_notice=notices.append) as log:
        status = await log.status()
        assert await log.changes("100d") == await log.changes()
        assert (await log.usage()).checkpoint == status.checkpoint
        answer = (await log.record()).what_if(WhatIfScenarios.from_options(policies=["binpack"]))
        assert await log.size() is None

    assert answer.outcomes[-1].name == "binpack"
    assert progress[-1].done == progress[-1].total == status.decision + status.observation
    (notice,) = notices
    assert notice.startswith("the log begins at")
    assert capfd.readouterr() == ("", "")


@pytest.mark.parametrize("folder", [WHOLE, EXPORTS / "5ecdc32/trimmed"], ids=["whole", "trimmed"])
async def test_fold_calls_a_listener_for_each_decision_in_the_requested_range(folder):
    class Sequences(Listener):
        def __init__(self):
            self.decisions = []

        def after_decision(self, state, message):
            self.decisions.append(message.sequence)

    whole, part = Sequences(), Sequences()
    async with open_history(folder) as history:
        state = await history.fold(whole)
        assert state.digest() == (await history.at()).digest()
        begin = await history.locate(f"dec:{whole.decisions[3]}")
        await history.fold(part, since=begin)

    assert whole.decisions[-1] == state.decided.sequence
    assert part.decisions == [each for each in whole.decisions if each > begin.ends.decisions]


async def test_invalid_arguments_raise_the_documented_errors():
    with pytest.raises(BadSettings, match="either a folder"):
        open_history(WHOLE, nats_dir="nats")
    async with open_history(WHOLE) as history:
        with pytest.raises(BadSettings, match="cannot group usage by 'team'"):
            await history.usage(by=["team"])
        with pytest.raises(BadSettings, match="is before"):
            await history.usage("1s", "10s")
        for query in (history.explain, history.pod_history):
            with pytest.raises(NotInLog, match="no elected pod default/none"):
                await query("default/none")
