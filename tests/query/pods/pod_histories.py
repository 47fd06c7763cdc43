"""Builds the history of a pod from a test's log."""

from mcs.query.pods.pod_history import build_pod_history
from tests.support.pod_lives import lines_in_time


def history(world, uid="u1", later_s=0):
    lines, names = lines_in_time(world)
    return build_pod_history(uid, names.proxies[uid], lines, world.now_ns + later_s * 1_000_000_000)
