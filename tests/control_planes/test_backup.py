"""Follows docs/backup.md: back up NATS with its own tool, lose its disk, and restore the backup.

A backup that is as new as the log restores it, and everything continues. An older backup has lost
the end of the log: agents reject it with a message, running pods are kept, and the documented steps
give a working federation again.
"""

import asyncio
import json
import os
import shutil

import pytest

from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log
from tests.control_planes.pods import path, pod
from tools.federation import Federation
from tools.installation import parts

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("natscli")]

NAMESPACE = "backups"
STREAMS = ("DECISIONS", "OBSERVATIONS", "OBJ_mcs-snapshots")
LEASE = "/apis/coordination.k8s.io/v1/namespaces/mcs-system/leases/mcs-agent"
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


async def back_up(federation, folder):
    for stream in STREAMS:
        await nats(federation, "backup", "stream", stream, folder / stream, "--no-progress")


async def lose_and_restore(federation, folder):
    """Delete the server's data, start it empty, and restore the backup."""
    federation.nats.kill()
    shutil.rmtree(federation.nats.store / "jetstream")
    await federation.nats.start()
    assert "mcs streams apply" in await federation.mcs("status", check=False)
    for stream in STREAMS:
        await nats(federation, "backup", "restore", "stream", folder / stream, "--no-progress")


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

    # An operator deletes the delegates that the log no longer knows; then the Leases are reset.
    await federation.planes["c1"].kubectl(
        *("delete", "pod", "lost", "--namespace", NAMESPACE, "--wait=false")
    )
    await federation.planes["c2"].kubectl(
        *("delete", "pod", f"c1-{NAMESPACE}-lost", "--namespace", NAMESPACE)
    )
    for plane in federation.planes.values():
        await plane.api.delete(LEASE)
    await start(federation)

    await federation.planes["c1"].api.wait_gone(path(NAMESPACE, "lost"), timeout_s=60)
    await running(federation, "after")
    assert identity(await delegate(federation, "known")) == before
    await federation.mcs("verify")
    await check_log(federation)
