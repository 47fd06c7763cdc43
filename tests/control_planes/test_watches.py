"""Observations stay correct after an agent's restart, an API server's crash, an expired watch."""

import asyncio
import contextlib
import json
import re
import time

import pytest
import urllib3

from mcs.settings import LeaseSettings
from tests.control_planes.pods import path, plain, pod
from tests.control_planes.replayed_log import nodes, proxy, replayed_log, used
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

NAMESPACE = "default"


@pytest.fixture(scope="module")
def alone():
    """Start a single cluster that is its own target, and whose processes may be killed."""
    federation = Federation("c1", environment={"MCS_HEARTBEAT": "1"})

    async def start():
        await federation.start()
        await federation.planes["c1"].add_nodes(2)

    asyncio.run(start())
    yield federation
    federation.close()


class Away:
    """Measures whether an agent lost its Lease for so long that it must start a new epoch."""

    def __init__(self):
        self._began_s = time.monotonic()

    def end(self):
        lease = LeaseSettings()
        self.too_long = time.monotonic() - self._began_s > lease.renew_s - 2 * lease.retry_s


@contextlib.asynccontextmanager
async def changed_behind(federation, tag):
    """Prepare nodes and pods, and change them when the block ends.

    One pod stays, one is deleted and one is created. The same happens to nodes. One proxy is
    deleted and one is created.
    """
    plane = federation.planes["c1"]
    old, gone = await plane.add_nodes(2, prefix=f"{tag}-old")
    await plane.apply(
        [
            plain(f"{tag}-stays", NAMESPACE, nodeName=old, cpu="1"),
            plain(f"{tag}-goes", NAMESPACE, nodeName=old, cpu="2"),
            pod(f"{tag}-leaves", namespace=NAMESPACE, schedulingGates=[{"name": "a.b/c"}]),
        ]
    )
    yield
    for name in (f"{tag}-goes", f"{tag}-leaves"):
        await plane.api.delete(path(NAMESPACE, name), {"gracePeriodSeconds": 0})
    await plane.api.delete(f"/api/v1/nodes/{gone}")
    await plane.apply([plain(f"{tag}-comes", NAMESPACE, nodeName=old, cpu="500m")])
    await plane.kubectl("label", "node", old, "seen=after")


def before(state, tag):
    there = nodes(state, "c1").keys() >= {f"{tag}-old-0", f"{tag}-old-1"}
    full = used(state, "c1", f"{tag}-old-0") == {"cpu": 3000, "pods": 2}
    return there and full and proxy(state, "c1", NAMESPACE, f"{tag}-leaves")


def after(state, tag):
    known = nodes(state, "c1")
    return (
        f"{tag}-old-1" not in known
        and known[f"{tag}-old-0"].labels.get("seen") == "after"
        and used(state, "c1", f"{tag}-old-0") == {"cpu": 1500, "pods": 2}
        and proxy(state, "c1", NAMESPACE, f"{tag}-leaves") is None
    )


async def test_a_restarted_agent_sends_a_full_resync_in_a_new_epoch(alone):
    agent = alone.agents["c1"]
    async with replayed_log(alone) as log:
        async with changed_behind(alone, "epoch"):
            await log.read_to("the state before", lambda state: before(state, "epoch"))
            epoch = log.epoch("c1")
            agent.kill()
        # A proxy that is deleted while its agent is down keeps its finalizer until it is released.
        await agent.start()
        await log.read_to("the state after", lambda state: after(state, "epoch"))

        assert log.epoch("c1") > epoch
        # The resync with these changes need not be the last one to end.
        channels = await log.read_to("both resyncs", _completed)
        assert all(channels[name].resync > log.epoch("c1") for name in ("capacity", "proxy"))
        await log.read_to("heartbeats name the resyncs", lambda state: _named(state, channels))


def _completed(state):
    """Return the channels of c1, once the relevant ones have completed their resyncs."""
    channels = state.membership.members["c1"].channels
    whole = {name for name in channels if channels[name].completed}
    return channels if whole >= {"capacity", "proxy"} else None


def _named(state, channels):
    resyncs = state.membership.members["c1"].heartbeat.resyncs
    return all(resyncs.get(name) == channels[name].completed for name in ("capacity", "proxy"))


async def test_no_change_is_missed_when_an_api_server_is_killed(alone):
    plane = alone.planes["c1"]
    async with replayed_log(alone) as log:
        async with changed_behind(alone, "killed"):
            await log.read_to("the state before", lambda state: before(state, "killed"))
            epoch = log.epoch("c1")
            away = Away()
            plane.processes["apiserver"].kill()
            await plane.processes["apiserver"].start()
        away.end()
        await log.read_to("the state after", lambda state: after(state, "killed"))

        assert away.too_long or log.epoch("c1") == epoch, "the agent kept its epoch"


async def test_an_expired_watch_is_replaced_by_a_new_list(alone):
    plane, agent = alone.planes["c1"], alone.agents["c1"]
    async with replayed_log(alone) as log:
        async with changed_behind(alone, "expired"):
            await log.read_to("the state before", lambda state: before(state, "expired"))
            epoch, expired = log.epoch("c1"), _expired(agent)
            away = Away()
            plane.processes["apiserver"].kill()
            agent.pause()
            await plane.processes["apiserver"].start()
        await _compact(plane)
        agent.resume()
        away.end()
        await log.read_to("the state after", lambda state: after(state, "expired"))

        assert _expired(agent) > expired, "some watch was answered 410"
        assert away.too_long or log.epoch("c1") == epoch, "the agent kept its epoch"


def _expired(agent):
    """Return how many of this agent's watches had expired."""
    return len(re.findall(r"resourceVersion \d+ expired", agent.log.read_text()))


async def _compact(plane):
    """Compact etcd's history, so that no watch can resume."""
    url = next(part for part in plane.processes["etcd"].command if "listen-client-urls" in part)
    etcd = url.partition("=")[2]
    pool = urllib3.PoolManager()

    def ask(what, body):
        answer = pool.request("POST", f"{etcd}/v3/kv/{what}", body=json.dumps(body))
        assert answer.status == 200, answer.data
        return json.loads(answer.data)

    newest = ask("range", {"key": "AA==", "limit": "1"})["header"]["revision"]
    ask("compaction", {"revision": newest, "physical": True})
