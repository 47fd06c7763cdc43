"""The commands that read the log give true answers about a pod that ran on real clusters."""

import json

import pytest

from tests.control_planes.pods import path, pod

pytestmark = pytest.mark.kubernetes


async def test_the_commands_ask_why_usage_replay_and_verify_work_for_a_remote_pod(
    federation, namespace, tmp_path
):
    source = federation.planes["c1"]
    manifest = pod("p", namespace=namespace, cluster="c2", cpu="500m")
    (tmp_path / "pod.json").write_text(json.dumps(manifest))

    async def query(*arguments):
        return json.loads((await federation.mcs(*arguments, "--json")).splitlines()[0])

    await source.apply([manifest])
    await source.api.wait_pod("p", "Running", namespace=namespace)
    [prediction] = await query("ask", "-f", str(tmp_path / "pod.json"), "--cluster", "c1")
    await source.kubectl("delete", "pod", "p", "-n", namespace, "--wait=false")
    await source.api.wait_gone(path(namespace, "p"))

    assert prediction["starts"] == {"c2": 1}
    assert "It ran in c2" in await federation.mcs("why", f"{namespace}/p")

    usage = await query("usage", "--by", "namespace,target")
    [row] = [each for each in usage["rows"] if each["namespace"] == namespace]
    assert row["target"] == "c2"
    assert row["pod_hours"] > 0
    assert row["core_hours"] == pytest.approx(row["pod_hours"] / 2)

    recorded, *_, without = (await query("what-if", "--without", "c2"))["outcomes"]
    assert recorded["figures"]["clusters"]["c2"]["pods"] > 0
    assert without["figures"]["ran"] < recorded["figures"]["ran"]

    events = await federation.events("--pod", f"{namespace}/p")
    [placed] = [each["sequence"] for each in events if each["event"]["type"] == "pod.placed"]
    past = await federation.mcs("replay", f"--at=dec:{placed}", "--output=wide")
    assert "c1 → c2" in " ".join(past.split())
    assert "every decision was recomputed" in await federation.mcs("verify")
