"""Loads a local image into the nodes of a kind cluster, which can pull it from nowhere."""

from __future__ import annotations

import asyncio
import shutil
from typing import Final

from mcs.errors import NotReady
from mcs.install.sites import Site
from mcs.install.waiting import Steps

_PREFIX: Final = "kind-"  # of the contexts that kind writes


async def load_image(site: Site, image: str, steps: Steps) -> str:
    """Load ``image`` if this is a kind cluster, the program `kind` is here, and the image has no
    registry in its name. Returns the id of what was loaded, if Docker knows it.

    Raises:
        NotReady: Docker has the image, but kind cannot load it: the nodes may have an older one of
            this name. An image that Docker lacks may be there already; its pods show it.
    """
    program = shutil.which("kind")
    if program is None or "/" in image or not site.context.startswith(_PREFIX):
        return ""
    steps.waiting(site.name, f"kind loads {image}")
    id = await _image_id(image)
    name = site.context.removeprefix(_PREFIX)
    code, text = await _run(program, "load", "docker-image", image, "--name", name)
    steps.waiting(site.name, "")
    if code == 0:
        steps.done(f"Loaded {image} into {site.name}")
        return id
    if id:
        raise NotReady(f"kind cannot load {image} into {site.name}: {text or f'exit code {code}'}")
    return ""


async def _image_id(image: str) -> str:
    program = shutil.which("docker")
    if program is None:
        return ""
    code, text = await _run(program, "image", "inspect", "--format", "{{.Id}}", image)
    return "" if code else text


async def _run(*command: str) -> tuple[int, str]:
    """The exit code of a program, and the last line that it printed."""
    child = await asyncio.create_subprocess_exec(
        *command,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await child.communicate()
    assert child.returncode is not None
    return child.returncode, output.decode(errors="replace").strip().rpartition("\n")[2]
