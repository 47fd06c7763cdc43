"""Two clusters with real containers and relays, and no route between them.

Pods are created in `source` and run in `target`. The source opens its namespace `default` to the
target, and the target has nothing but that namespace.
"""

import asyncio
from contextlib import contextmanager

from tests.containers.runs import LIMIT_S
from tools.federation import Federation
from tools.polling import WaitTimeout


@contextmanager
def relayed_clusters():
    """Start the two clusters, and close them at the end of the `with` block."""
    federation = Federation("source", "target", roles={"source": "--source"}, relays=True)

    async def start():
        await federation.start()
        label = "to.multicluster-scheduler/target=all"
        await federation.planes["source"].kubectl("label", "namespace", "default", label)

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


async def wait_for(federation, path, condition, timeout_s=LIMIT_S):
    """Wait for a condition of an object in the source. A timeout shows the state of all pods."""
    try:
        return await federation.planes["source"].api.wait(path, condition, timeout_s)
    except WaitTimeout as error:
        raise AssertionError(await describe_pods(federation)) from error


async def describe_pods(federation):
    """Return the pods and warnings of both clusters, and the last log lines of pods and of mcs."""
    parts = []
    for plane in federation.planes.values():
        parts.append(await plane.kubectl("get", "pods,services", "-A", "-o", "wide"))
        parts.append(await plane.kubectl("get", "events", "--field-selector=type=Warning"))
        logs = ("logs", "--tail=25", "--prefix", "--ignore-errors", "--selector=!none")
        parts += await asyncio.gather(plane.kubectl(*logs), return_exceptions=True)
    return "\n".join(map(str, [*parts, federation.format_log_tails()]))


async def list_groups(federation):
    """Return, for each pod group in the log, the reports of each member's group by pod name."""
    groups = {}
    for line in await federation.events():
        event = line["event"]
        if event["type"] == "proxy.observed" and (group := event.get("group")):
            groups.setdefault(group["name"], {}).setdefault(event["name"], []).append(group)
    return groups
