"""Runs the commands of docs/administration/backup.md, before and after NATS loses its disk.

A backup that is as new as the log restores it, and everything continues. An older backup has lost
the end of the log: agents reject it with a message, running pods are kept, and the documented steps
give a working federation again.
"""

import asyncio
import json
import os
import shutil

import pytest
import yaml

from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log
from tests.control_planes.pods import path, pod
from tests.docs.pages import commands, read_page
from tools.federation import Federation
from tools.installation import parts

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("natscli")]

NAMESPACE = "backups"
STREAMS = ["DECISIONS", "OBSERVATIONS", "OBJ_mcs-snapshots"]
PAGE = "administration/backup.md"
REFUSED = 4


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2")

    async def start():
        await federation.start()
        await federation.planes["c2"].add_nodes(2)
        await opt_in(federation, NAMESPACE)

    asyncio.run(start())
    yield federation
    federation.close()


async def nats(federation, *arguments):
    """The official `nats` command."""
    admin = federation.members.folder.get_login(
        NatsMember(NatsRole.ADMIN, DEFAULT_MEMBER_NAME)
    ).credentials
    login = {"NATS_CA": admin.tls_ca, "NATS_CERT": admin.tls_cert, "NATS_KEY": admin.tls_key}
    child = await asyncio.create_subprocess_exec(
        *(parts.locate("natscli")["nats"], *arguments),
        env={**os.environ, **login, "NATS_URL": federation.nats.url},
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await child.communicate()
    assert child.returncode == 0, output.decode()


def find_documented(*words):
    """Return the arguments of each command on the page that contains all of `words`."""
    found = [command[1:] for command in commands(PAGE) if set(words) <= set(command)]
    assert found, f"{PAGE} has no command with {words}"
    return found


async def run_documented_nats(federation, command_lines, folder):
    """Run `nats` commands of the page, with `folder` instead of the page's backup folder."""
    for arguments in command_lines:
        moved = [word.replace("/backup/nats", str(folder)) for word in arguments]
        await nats(federation, *moved, "--no-progress")


async def back_up(federation, folder):
    backups = [each for each in find_documented("nats", "backup") if "restore" not in each]
    assert [arguments[2] for arguments in backups] == STREAMS
    await run_documented_nats(federation, backups, folder)


async def lose_and_restore(federation, folder):
    """Delete the server's data, start it empty, and restore the backup."""
    federation.nats.kill()
    shutil.rmtree(federation.nats.store / "jetstream")
    await federation.nats.start()
    assert "mcs streams apply" in await federation.mcs("status", check=False)
    await run_documented_nats(federation, find_documented("nats", "restore"), folder)
    for arguments in (*find_documented("mcs", "verify"), *find_documented("mcs", "apply")):
        await federation.mcs(*arguments)


def stop(federation):
    """Stop all processes of mcs with SIGTERM."""
    for process in (*federation.agents.values(), federation.scheduler):
        process.stop()


async def start(federation):
    await asyncio.gather(
        federation.scheduler.start(), *(agent.start() for agent in federation.agents.values())
    )


async def running(federation, name, cpu="100m"):
    """Create an elected pod and wait until it runs, and return its delegate."""
    await federation.planes["c1"].apply([pod(name, namespace=NAMESPACE, cluster="c2", cpu=cpu)])
    await federation.planes["c1"].api.wait_pod(name, "Running", namespace=NAMESPACE, timeout_s=60)
    return await delegate(federation, name)


async def delegate(federation, name):
    return await federation.planes["c2"].api.get(path(NAMESPACE, f"c1-{NAMESPACE}-{name}"))


def identity(item):
    """Return the fields that identify a pod, and that change if it is replaced."""
    states = item["status"]["containerStatuses"]
    return (
        item["metadata"]["uid"],
        item["metadata"].get("deletionTimestamp"),
        item["status"]["phase"],
        [state["containerID"] for state in states],
    )


async def status(federation):
    return json.loads(await federation.mcs("status", "--json"))


async def test_after_restoring_a_complete_backup_mcs_continues(federation, tmp_path):
    before = identity(await running(federation, "early"))
    stop(federation)
    await back_up(federation, tmp_path)
    await federation.mcs("export", str(tmp_path / "export"))
    known = await status(federation)
    events = await federation.events()

    await lose_and_restore(federation, tmp_path)

    again = await status(federation)
    for word in ("digest", "decision", "observation", "running", "waiting", "skipped"):
        assert again[word] == known[word]
    assert await federation.events() == events
    # The restored log is identical, so an older export can be continued.
    assert "0 new" in await federation.mcs("export", str(tmp_path / "export"))
    checkpoint = json.loads((tmp_path / "export" / "manifest.json").read_text())["checkpoint"]
    await federation.mcs("verify", "--expect", checkpoint)
    await federation.mcs("verify", "--expect", checkpoint, "--log", str(tmp_path / "export"))
    await start(federation)
    await running(federation, "next")
    assert identity(await delegate(federation, "early")) == before
    await federation.mcs("verify", "--expect", checkpoint)
    await check_log(federation)


async def test_an_outdated_backup_is_rejected_until_an_operator_accepts_it(federation, tmp_path):
    before = identity(await running(federation, "known"))
    stop(federation)
    await back_up(federation, tmp_path)
    await start(federation)
    lost = identity(await running(federation, "lost"))
    target = federation.planes["c2"]
    await target.apply([pod("local", namespace=NAMESPACE, cluster="c2", cpu="100m")])
    await target.api.wait_pod("local", "Running", namespace=NAMESPACE, timeout_s=60)
    local = identity(await target.api.get(path(NAMESPACE, "local")))
    await federation.mcs("export", str(tmp_path / "export"))
    stop(federation)

    await lose_and_restore(federation, tmp_path)

    assert "are lost in NATS" in await federation.mcs(
        "export", str(tmp_path / "export"), check=False
    )
    checkpoint = json.loads((tmp_path / "export" / "manifest.json").read_text())["checkpoint"]
    with pytest.raises(RuntimeError, match="mcs verify"):
        await federation.mcs("verify", "--expect", checkpoint)
    for agent in federation.agents.values():
        # The agent may serve its webhook briefly before it exits.
        agent.spawn()
    for agent in federation.agents.values():
        await federation.wait("refusal", lambda agent=agent: not agent.running, timeout_s=120)
        assert agent.exit_code == REFUSED
        assert "the log lost acknowledged" in agent.tail()
    assert identity(await delegate(federation, "known")) == before
    assert identity(await delegate(federation, "lost")) == lost

    # The page's commands find the delegate of which the restored log has no record.
    last_event = json.loads((await federation.mcs("log", "--all", "--json")).splitlines()[-1])
    (list_delegates,) = find_documented("kubectl", "get", "pods")
    delegates = json.loads(await target.kubectl(*list_delegates, "--output=json"))["items"]
    # Kubernetes truncates creation times to whole seconds, so the earlier pods have no fixed order.
    *earlier, newest = (item["metadata"]["name"] for item in delegates)
    assert f"c1-{NAMESPACE}-known" in earlier
    assert newest == f"c1-{NAMESPACE}-lost"
    assert delegates[-1]["metadata"]["creationTimestamp"][:19] >= last_event["time"][:19]
    page = read_page(PAGE)
    marks = {**delegates[-1]["metadata"]["labels"], **delegates[-1]["metadata"]["annotations"]}
    assert {value for key, value in marks.items() if f"`{key}`" in page} == {
        "c1",
        NAMESPACE,
        "lost",
    }

    # An operator deletes that delegate and its original pod, and then the Leases.
    await federation.planes["c1"].kubectl(
        *("delete", "pod", "lost", "--namespace", NAMESPACE, "--wait=false")
    )
    await federation.planes["c2"].kubectl(
        *("delete", "pod", f"c1-{NAMESPACE}-lost", "--namespace", NAMESPACE)
    )
    (delete_lease,) = find_documented("kubectl", "delete", "lease")
    for plane in federation.planes.values():
        await plane.kubectl(*delete_lease)
    await start(federation)

    await federation.planes["c1"].api.wait_gone(path(NAMESPACE, "lost"), timeout_s=60)
    await running(federation, "after")
    assert identity(await target.api.get(path(NAMESPACE, "local"))) == local
    assert identity(await delegate(federation, "known")) == before
    await federation.mcs("verify")
    await check_log(federation)


async def test_the_documented_commands_stop_the_scheduler_and_restore_its_replicas(federation):
    plane = federation.planes["c1"]
    manifests = yaml.safe_load_all(await federation.mcs("manifests", "scheduler"))
    objects = {(item["kind"], item["metadata"]["name"]): item for item in manifests if item}
    deployment = objects["Deployment", "mcs-scheduler"]
    await plane.apply([deployment])
    replicas = []

    for arguments in find_documented("kubectl", "--context", "prod-a"):
        await plane.kubectl(*arguments[2:])
        shown = await plane.kubectl("get", "deployment/mcs-scheduler", "-n", "mcs-system", "-ojson")
        replicas.append(json.loads(shown)["spec"]["replicas"])

    assert replicas == [0, 0, deployment["spec"]["replicas"]]
