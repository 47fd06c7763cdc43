"""Runs a small pod of each cluster in another one, and removes it again."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from mcs.deployment.workloads import RESTRICTED_CONTAINER_CONTEXT, RESTRICTED_POD_CONTEXT
from mcs.errors import AlreadyExists, Forbidden, NotReady
from mcs.install.removal import delete
from mcs.install.rollouts import explain
from mcs.install.sites import Site, namespace
from mcs.install.waiting import Steps, wait
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NAMESPACES, PODS, Metadata
from mcs.kubernetes.ownership import is_proxy
from mcs.names import OPEN_NAMESPACE, Keys, format_virtual_node_name
from mcs.settings import SOURCE, TARGET

NAMESPACE: Final = "mcs-test"
_POD: Final = "hello"
_LIMIT_S: Final = 120.0
_END_S: Final = 60.0


async def run_pods(sites: Sequence[Site], image: str, steps: Steps) -> None:
    """Run a pod of each cluster in the next one that runs pods of others.

    Raises:
        NotReady: a pod did not run there; the message has the reason.
    """
    ring = [*sites, *sites]
    pairs = [
        (source, next(each for each in ring[number + 1 :] if TARGET in each.roles))
        for number, source in enumerate(sites)
        if SOURCE in source.roles and any(TARGET in each.roles for each in sites)
    ]
    opened = namespace(NAMESPACE, labels=dict(OPEN_NAMESPACE))
    try:
        await asyncio.gather(*(site.apply([opened]) for site in sites))
        async with asyncio.TaskGroup() as tasks:
            for source, target in pairs:
                tasks.create_task(_run_pod(source, target, image, steps))
    finally:
        with suppress(NotReady):  # the reason is that of the pods, or `mcs uninstall` shows it
            await _clean_up(sites, steps)


async def _clean_up(sites: Sequence[Site], steps: Steps) -> None:
    """Delete the pods, then their namespaces: without these, no agent may release a pod."""
    for kind, name in ((PODS, _POD), (NAMESPACES, NAMESPACE)):
        left = [kind.type(metadata=Metadata(name=name, namespace=NAMESPACE))]
        ends = (delete(site, kind, left, steps, limit_s=_END_S) for site in sites)
        await asyncio.gather(*ends)


async def _run_pod(source: Site, target: Site, image: str, steps: Steps) -> None:
    """Create a pod in ``source``, and wait until it has run in ``target``."""

    async def created() -> str:
        """Create it as soon as the API server calls the webhook, which takes it a moment."""
        try:
            pod = await source.api.create(
                PODS, _pod(source, target.name, image), namespace=NAMESPACE
            )
        except (AlreadyExists, Forbidden) as error:  # the namespace has no service account yet
            return error.message
        if is_proxy(pod):
            return ""
        await delete(source, PODS, [pod], steps)
        return "the API server does not call the webhook of mcs"

    async def ran() -> str:
        pod = await source.api.get(PODS, _POD, namespace=NAMESPACE)
        phase, place = pod.status.phase, pod.spec.node_name or ""
        at_home = source is target and place  # there the pod itself runs, on any node
        if phase == "Succeeded" and (at_home or place == format_virtual_node_name(target.name)):
            return ""
        if phase in {"Succeeded", "Failed"}:
            raise NotReady(f"a pod of {source.name} ended as {phase} on {place or 'no node'}")
        reason = await explain(target, pod)
        return f"a pod for {target.name} is {phase}{f': {reason}' if reason else ''}"

    await wait(steps, source.name, created, _LIMIT_S)
    await wait(steps, source.name, ran, _LIMIT_S)
    steps.done(f"A pod of {source.name} ran in {target.name}")


def _pod(source: Site, target: str, image: str) -> Json:
    """A pod that prints the version of mcs: each cluster has this image."""
    keys = Keys(source.domain)
    container: Json = {"name": "mcs", "image": image, "args": ["--version"]}
    container["securityContext"] = RESTRICTED_CONTAINER_CONTEXT
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": _POD, "annotations": {keys.elect: "", keys.clustername: target}},
        "spec": {
            "restartPolicy": "Never",
            "securityContext": RESTRICTED_POD_CONTEXT,
            "containers": [container],
        },
    }
