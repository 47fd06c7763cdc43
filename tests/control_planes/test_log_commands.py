"""The commands that read the log give true answers about a pod that ran on real clusters."""

import json

import pytest

from tests.control_planes.pods import path, plain, pod, template
from tools.polling import eventually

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


async def test_ask_recognizes_the_cluster_of_a_context_with_another_name(
    federation, namespace, tmp_path, monkeypatch
):
    file = tmp_path / "pod.json"
    file.write_text(json.dumps(plain("p", namespace)))
    monkeypatch.setenv("KUBECONFIG", str(federation.planes["c2"].kubeconfig))

    [prediction] = json.loads(await federation.mcs("ask", "-f", str(file), "-o", "json"))

    assert prediction["starts"] == {"c2": 1}


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_a_failed_job_is_explained_before_and_after_its_deletion(
    federation, namespace, cluster
):
    source, failure = federation.planes["c1"], "exited with code 137 (OOMKilled)"
    killed = {"kwok.mcs/exit-code": "137", "kwok.mcs/reason": "OOMKilled"}
    pods = template(cluster=cluster, run_for="1s", annotations=killed, restartPolicy="Never")
    job = {"apiVersion": "batch/v1", "kind": "Job", "spec": {"backoffLimit": 0, "template": pods}}

    async def shows(command, text):
        output = await federation.mcs(command, "job/oom", "-n", namespace, check=False)
        return text in output and failure in output

    await source.apply([{**job, "metadata": {"name": "oom", "namespace": namespace}}])
    await source.api.wait(path(namespace, "oom", "jobs"), lambda item: item["status"].get("failed"))
    await eventually(lambda: shows("why", "has 1 pod: 1 OOMKilled"), timeout_s=60)
    await source.kubectl("delete", "job/oom", "-n", namespace, "--cascade=foreground")

    await eventually(lambda: shows("why", "last run had 1 pod: 1 Failed"), timeout_s=60)
    assert await shows("history", "is gone")
