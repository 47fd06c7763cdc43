"""Steps and observations that the tests of remote claims share."""

import contextlib

from mcs.kubernetes.kinds import EVENTS, PODS
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS
from tests.support.volumes import VolumeFederation


async def run_pod(world, name, to="", claims=("data",)):
    """Run a pod to its end, delete it, and return its node in the source."""
    await world.c1.create_pod(name, claims, to=to, run_s=2)
    pod = await world.c1.wait_for_phase(PODS, name, "Succeeded", timeout_s=400)
    await world.c1.remove(PODS, name)
    return pod["spec"]["nodeName"]


@contextlib.asynccontextmanager
async def claim_stored_in_c2():
    async with VolumeFederation().running() as world:
        await world.c1.create_claim()
        await run_pod(world, "first", "c2")
        await world.c1.wait_for_phase(VOLUME_CLAIMS, "data", "Bound")
        yield world


def list_disks(world):
    """Return the cluster of each existing disk, and the number of pods that started with it."""
    return [(disk.cluster, len(disk.pods)) for disk in world.disks if not disk.is_deleted]


def get_claim(world):
    return world.c1.find(VOLUME_CLAIMS, "data", "default")


def read_events(cluster, name="data"):
    events = (each for each in cluster.objects(EVENTS) if each["involvedObject"]["name"] == name)
    return "\n".join(f"{each['reason']}: {each['message']}" for each in events)
