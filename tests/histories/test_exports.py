"""Every later version reads the exports of released versions and shows the same content.

`exports/<commit>` holds logs that `mcs export` of that commit wrote. Beside each log are the output
of `mcs status --json` and a digest of all events.
"""

import hashlib
import json
import re
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from mcs.adapters.archive.format import VERSION
from mcs.cli import mcs_group
from mcs.demo import folder
from mcs.events import SCHEMA
from mcs.log import snapshot_format
from mcs.projections.state import RULES
from tests.docs.pages import sections
from tests.histories.later_versions import raise_number

EXPORTS = sorted(path.parent for path in Path(__file__).parent.glob("exports/*/*/manifest.json"))
NAMES = [f"{path.parent.name}-{path.name}" for path in EXPORTS]

every = pytest.mark.parametrize("export", EXPORTS, ids=NAMES)


def run(*words):
    result = CliRunner().invoke(mcs_group, words)
    assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
    return result


def holds(new, old):
    """Return whether the JSON contains all of the older JSON. It may have more fields."""
    if isinstance(old, dict):
        return isinstance(new, dict) and all(k in new and holds(new[k], old[k]) for k in old)
    if isinstance(old, list):
        return isinstance(new, list) and len(new) == len(old) and all(map(holds, new, old))
    return new == old


def drop_corrected_sentences(status, before):
    """Remove the sentences about clusters whose nodes are too small from the older status.

    Older versions named any resource that was short at the moment, even in such a cluster. The
    verdicts are data, and are still compared.
    """
    corrected = ("no node has any ", "no eligible node has any ", "no node is large enough")
    for pod, old in zip(status["waiting"], before["waiting"], strict=True):
        for cluster, text in pod["reasons"].items():
            if text.startswith(corrected) and not old["reasons"][cluster].startswith(corrected):
                assert old["reasons"].pop(cluster).startswith("not enough ")


def without_wording(status):
    """Reduce the sentences of a status to their facts, because a release may reword them.

    The facts are the cause before the colon, and all words that contain a digit.
    """
    for pod in status["waiting"]:
        pod["reasons"] = {
            cluster: [text.partition(":")[0], *re.findall(r"\S*\d\S*", text)]
            for cluster, text in pod["reasons"].items()
        }
    return status


@every
@pytest.mark.parametrize(("name", "by"), [("RULES", 0), ("RULES", 1), ("RULES", 2), ("SCHEMA", 10)])
def test_mcs_status_gives_the_recorded_output_for_a_log_exported_by_an_older_version(
    export, name, by, monkeypatch
):
    raise_number(monkeypatch, name, by)

    before = json.loads(export.with_name(f"{export.name}.status.json").read_text())
    status = run("status", "--json", "--log", str(export))
    assert status.exit_code == 0, status.output
    drop_corrected_sentences(json.loads(status.stdout), before)
    assert holds(without_wording(json.loads(status.stdout)), without_wording(before)), status.stdout
    verified = json.loads(run("verify", "--json", "--log", str(export)).stdout)
    assert verified["differences"] == []
    has_gaps = "gaps" in json.loads((export / "manifest.json").read_text())
    has_same_rules = name != "RULES" or RULES + by == 1
    assert (verified["verdict"] == "clean") is (has_same_rules and not has_gaps)
    for part in verified["earlier_parts"].values():
        assert part["differences"] == []
        assert (part["verdict"] == "clean") is has_same_rules


@every
def test_every_event_of_an_old_export_decodes_unchanged(export):
    digest = hashlib.sha256()
    for line in run("log", "--json", "--all", "--log", str(export)).stdout.splitlines():
        one = json.loads(line)
        known = [one[key] for key in ("stream", "sequence", "event")]
        digest.update(json.dumps(known, sort_keys=True).encode())

    assert (
        digest.hexdigest() == export.with_name(f"{export.name}.events.sha256").read_text().strip()
    )


def test_an_export_is_stored_for_every_version_of_the_export_manifest():
    found = {json.loads((each / "manifest.json").read_text())["version"] for each in EXPORTS}

    assert found == set(range(1, VERSION + 1)), "record one: its folder is named after the commit"


@pytest.mark.parametrize(
    ("stored", "newest"),
    [
        ("Event log", SCHEMA),
        ("Snapshot", snapshot_format.FORMAT),
        ("Export", VERSION),
        ("Demo folder", folder.VERSION),
    ],
)
def test_the_commit_that_introduced_each_format_version_is_documented(stored, newest):
    text = sections("reference/formats.md")[stored]
    versions = re.findall(r"^\| (\d+) \| `[0-9a-f]{7}` \|", text, re.MULTILINE)

    assert versions == [str(n) for n in range(1, newest + 1)]


def test_an_interrupted_export_is_reported_as_incomplete_not_as_tampered(tmp_path, caplog):
    """A full disk may leave the observations without the decisions that they refer to."""
    whole = EXPORTS[NAMES.index("5ecdc32-whole")]
    shutil.copytree(whole, tmp_path / "log")
    path = tmp_path / "log" / "manifest.json"
    manifest = json.loads(path.read_text())
    manifest["ends"] = {name: each["last"] for name, each in manifest["streams"].items()}
    path.write_text(json.dumps(manifest | {"version": 2}))
    # Exit code 8 means that the log was decided by older rules.
    assert run("verify", "--log", str(tmp_path / "log")).exit_code in {0, 8}
    assert not caplog.text

    manifest["checkpoint"] = ""
    manifest["streams"]["DECISIONS"] |= {"last": 0, "segments": []}
    path.write_text(json.dumps(manifest | {"version": 2}))
    found = run("verify", "--log", str(tmp_path / "log"))

    assert found.exit_code == 4
    assert "Differs" not in found.output
    assert "Clean" not in found.output
    assert "lacks the last 81 messages, because its export was interrupted" in caplog.text
