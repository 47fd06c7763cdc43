"""Simulate a year of log retention, and print the log's size and the work of a restart.

    python -m tests.scheduler.year

The scheduler, its snapshots and its retention are the real code. The agents publish the events of
`PODS` pods a day, so each pod represents 1,000,000 / `PODS` pods of a large federation.
"""

import asyncio
import itertools
import sys

from mcs.events.observations import DelegateGone, End, Phase, ProxyGone
from mcs.ports import Stream
from mcs.testing.virtual_time import run_virtually
from tests.log_builder import delegate, deleted, node, proxy
from tests.scheduler.terms import Terms
from tools.polling import eventually

DAY_S = 86_400
DAYS = 365
PODS = 10
SETTINGS = {"mark_s": DAY_S / 4, "trim_every_s": 3600.0, "snapshot_every_s": DAY_S / 4}


async def year():
    """Print a line for each month."""
    async with Terms(**SETTINGS) as terms:
        scheduler, uids = terms.start("s1"), map("u{}".format, itertools.count())
        await eventually(lambda: scheduler.active)
        terms.agents.join("c1", node(cpu=1_000_000))
        sys.stdout.write("day  messages     bytes/pod  base bytes  decisions folded\n")
        for day in range(1, DAYS + 1):
            for uid in itertools.islice(uids, PODS):
                await pod(terms, uid)
                await asyncio.sleep(DAY_S / PODS)
            if day in {1, 2, 3, 4, 5} or day % 30 == 0:
                report(terms, day)


async def pod(terms, uid):
    """Publish the observations for the whole life of one pod."""
    agents, id = terms.agents, f"{uid}.1"
    agents.proxies("c1", proxy(uid))
    await asyncio.sleep(1)
    for phase in (Phase.PENDING, Phase.RUNNING, Phase.SUCCEEDED):
        agents.delegates("c1", "c1", delegate(id, node="n1", phase=phase))
    agents.proxies("c1", deleted(uid))
    await asyncio.sleep(1)
    gone = DelegateGone(placement=id, namespace="default", name="d", end=End.SUCCEEDED)
    agents.delegates("c1", "c1", gone)
    agents.proxies("c1", ProxyGone(uid=uid, namespace="default", name=f"pod-{uid}"))
    await asyncio.sleep(1)


def report(terms, day):
    """Print the size of the log and the number of decisions that a restart would fold."""
    streams = [terms.broker.streams[stream] for stream in Stream]
    messages = sum(len(stream.messages) for stream in streams)
    size = sum(len(each.data) for stream in streams for each in stream.messages)
    newest = max(int(name.split("-")[1]) for name in terms.bucket)
    behind = streams[1].last - newest
    base = max(map(len, terms.bucket.values()))
    sys.stdout.write(f"{day:3} {messages:9} {size // PODS:14} {base:11} {behind:18}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    run_virtually(year())
