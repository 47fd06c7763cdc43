"""Argo, Tekton and rsync with volumes in another cluster, and no route between the clusters."""

import asyncio
import subprocess

import pytest
import yaml

from tests.containers.recipes import get_recipe_page, recipe
from tests.containers.volumes import (
    CLAIMS,
    LIMIT_S,
    REMOTE_NODE,
    build_claim,
    build_pod,
    list_disks,
    run_pod,
    start_clusters,
    wait_for_cleanup,
    wait_for_phase,
)
from tests.control_planes.pods import CLUSTERNAME, ELECT, condition, find_outcome, path, pods_of
from tests.controllers.relayed import wait_for
from tests.controllers.reproductions import build_account
from tests.docs.pages import commands
from tools.cluster.kubelet import NodeOptions
from tools.cluster.registry import build_entry, build_layer, list_host_program_entries
from tools.federation import keep_stopped
from tools.installation import parts
from tools.polling import eventually
from tools.process.free_ports import reserve_port
from tools.process.processes import Process
from tools.third_party.argo import ArgoController
from tools.third_party.tekton import Tekton, locate_pod_programs

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd", "coredns", "local-path-provisioner"),
    pytest.mark.needs("argo", "tekton", "git", "rsync"),
]

WORKFLOWS = "/apis/argoproj.io/v1alpha1/namespaces/default/workflows"
RUNS = "/apis/tekton.dev/v1/namespaces/default/pipelineruns"


@pytest.fixture(scope="module")
def federation(tmp_path_factory):
    layer = tmp_path_factory.mktemp("image") / "tools.tar"
    # Scripts take the place of Alpine's package manager and of the Go compiler.
    entries = [
        *list_host_program_entries(["git", "rsync"], "bin"),
        build_entry("bin/apk", b"#!/bin/sh\n"),
        build_entry("bin/go", b"#!/bin/sh\ncp hello.sh hello && chmod +x hello\n"),
    ]
    layer.write_bytes(build_layer(entries))
    programs = {"alpine": layer, "golang": layer, "argoexec": parts.locate("argo")["argoexec"]}
    node = NodeOptions(programs=programs | locate_pod_programs())
    with start_clusters(roles={"source": "--source"}, node=node, relays=True) as started:
        label = "to.multicluster-scheduler/target=all"
        asyncio.run(started.planes["source"].kubectl("label", "namespace", "default", label))
        yield started


@pytest.fixture
def repository(federation, tmp_path):
    """Serve a Git repository to the target in place of GitHub, and return its URL."""
    (tmp_path / "hello").mkdir()
    (tmp_path / "hello/hello.sh").write_text("#!/bin/sh\necho Hello from the volume\n")
    git = ["git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for command in ("init -q -b main", "add .", "commit -q -m hello"):
        subprocess.run([*git, *command.split()], check=True)
    host, lease = federation.planes["target"].machine.host, reserve_port()
    # `git daemon` would start this program as a child, which would outlive the test.
    program = subprocess.check_output(["git", "--exec-path"], text=True).strip() + "/git-daemon"
    options = [f"--listen={host}", f"--port={lease.port}", f"--base-path={tmp_path}"]
    log = tmp_path / "git.log"
    command = [program, "--verbose", "--export-all", *options]
    server = Process("git", command, log=log, ready=lambda: "Ready" in log.read_text())
    asyncio.run(server.start())
    yield f"git://{host}:{lease.port}/.git"
    server.kill()
    lease.release()


async def test_the_steps_of_argos_ci_example_share_a_remote_volume(federation, repository):
    source = federation.planes["source"]
    text = (parts.download_source("argo") / "examples/ci.yaml").read_text()
    text = text.replace("https://github.com/golang/example.git", repository)
    workflow = yaml.safe_load(text.replace("cfe12d6", "main"))
    workflow["spec"]["podMetadata"] = {"annotations": {ELECT: ""}}
    rules = {"workflowtaskresults.argoproj.io": ["create", "patch"]}
    await source.apply(build_account("default", rules))

    async with ArgoController(source, executor=f"argoproj/argoexec:{parts.get_version('argo')}"):
        name = (await source.api.create(WORKFLOWS, workflow))["metadata"]["name"]
        claim = await source.api.wait(f"{CLAIMS}/{name}-workdir", bool)
        ended = await wait_for(
            federation,
            f"{WORKFLOWS}/{name}",
            lambda each: each.get("status", {}).get("finishedAt"),
            2 * LIMIT_S,
        )
        assert ended["status"]["phase"] == "Succeeded", yaml.safe_dump(ended["status"])
        label = f"workflows.argoproj.io/workflow={name}"
        pods = await pods_of(source, "default", label)
        assert [pod["spec"]["nodeName"] for pod in pods] == [REMOTE_NODE] * 4
        logs = await source.kubectl("logs", f"--selector={label}", "--container=main")
        assert logs.count("Hello from the volume") == 3
        # Argo deletes the claim of a successful workflow, but keeps its pods.
        await wait_for_cleanup(federation, claim)


@pytest.mark.parametrize("verb", ["label", "patch"], ids=["assistant", "no-assistant"])
async def test_the_tasks_of_a_tekton_pipeline_share_a_remote_workspace(federation, verb):
    source = federation.planes["source"]
    [command] = [words for words in commands(get_recipe_page("tekton")) if verb in words]
    async with Tekton(source) as tekton:
        # A restart ensures that the controller has read the setting.
        async with keep_stopped(tekton.process):
            await source.kubectl(*command[command.index(verb) :])
        await source.apply(recipe("tekton")[1])
        ended = await wait_for(
            federation,
            f"{RUNS}/share",
            lambda run: run.get("status", {}).get("completionTime"),
            2 * LIMIT_S,
        )

    await source.kubectl("label", "namespace", "default", f"{ELECT}-")
    assert condition(ended, "Succeeded")["status"] == "True", ended["status"]
    assert (await source.kubectl("logs", "share-read-pod")).strip() == "hello"
    pods = await pods_of(source, "default", "tekton.dev/pipelineRun=share,tekton.dev/taskRun")
    assert {"podAffinity" in pod["spec"].get("affinity", {}) for pod in pods} == {verb == "label"}
    assert [pod["spec"]["nodeName"] for pod in pods] == [REMOTE_NODE] * 2
    [name] = {
        volume["persistentVolumeClaim"]["claimName"]
        for pod in pods
        for volume in pod["spec"]["volumes"]
        if "persistentVolumeClaim" in volume
    }
    claim = await wait_for_phase(source, f"{CLAIMS}/{name}", "Bound")
    await source.api.delete(f"{RUNS}/share")
    await wait_for_cleanup(federation, claim)


LARGE_BYTES = 128 << 20
FILL = f"""
cd /data; head -c {LARGE_BYTES} /dev/urandom >large; for n in $(seq 500); do echo $n >$n; done
chown 999 1; chmod 600 1; ln -s 2 soft; ln 3 hard
"""
DIGEST = "cd /data; (md5sum *; stat -c '%N %u %a %h' *) | md5sum"


async def test_the_rsync_recipe_copies_a_claim_although_the_relay_is_killed(federation):
    source = federation.planes["source"]
    await source.apply(build_claim("dataset"))
    digest = await run_pod(source, build_pod("fill", "dataset", FILL + DIGEST, None), "source-node")
    *objects, job = recipe("copy-data")
    job["spec"]["template"]["metadata"]["annotations"][CLUSTERNAME] = "target"
    create_secret, *_, clean_up = commands(get_recipe_page("copy-data"))
    await source.kubectl(*create_secret[1:])
    *_, claim, _ = await source.apply([*objects, job])

    def count_copied_bytes():
        disks = list_disks(federation, claim)
        return sum(file.stat().st_size for _, disk in disks for file in disk.glob("large"))

    await eventually(count_copied_bytes, timeout_s=LIMIT_S, interval_s=0.05)
    async with keep_stopped(federation.relays["target"]):
        assert count_copied_bytes() < LARGE_BYTES
    ended = await wait_for(federation, path("default", "copy", "jobs"), find_outcome, 2 * LIMIT_S)

    assert ended["status"].get("succeeded") and ended["status"].get("failed"), ended["status"]
    await source.kubectl(*clean_up[1:])
    assert await run_pod(source, build_pod("check", "dataset-copy", DIGEST)) == digest
