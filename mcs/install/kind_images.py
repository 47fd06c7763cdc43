"""Loads a locally built image into the nodes of a kind cluster, because no registry has it."""

from __future__ import annotations

import asyncio
import shutil
from typing import Final

from mcs.errors import NotReady
from mcs.install.sites import InstallationSite
from mcs.install.waiting import InstallProgress

_KIND_CONTEXT_PREFIX: Final = "kind-"


async def load_image_into_kind(
    site: InstallationSite, image: str, progress: InstallProgress
) -> str:
    """Load a local image into a kind cluster.

    This does nothing unless the context is that of a kind cluster, the `kind` program is installed,
    and the image name has no registry. An image that Docker does not have is not an error, because
    the nodes may already have it. If they do not, the pods report a pull error later.

    Returns:
        Docker's id of the loaded image, or an empty string if none was loaded or it is unknown.

    Raises:
        NotReady: Docker has the image, but kind cannot load it. The nodes might otherwise run an
            older image with the same name.
    """
    program = shutil.which("kind")
    if program is None or "/" in image or not site.context.startswith(_KIND_CONTEXT_PREFIX):
        return ""
    progress.waiting(site.name, f"loading {image} with kind")
    id = await _read_image_id(image)
    name = site.context.removeprefix(_KIND_CONTEXT_PREFIX)
    code, text = await _run(program, "load", "docker-image", image, "--name", name)
    progress.waiting(site.name, "")
    if code == 0:
        progress.done(f"Loaded {image} into {site.name}")
        return id
    if id:
        raise NotReady(f"kind cannot load {image} into {site.name}: {text or f'exit code {code}'}")
    return ""


async def _read_image_id(image: str) -> str:
    program = shutil.which("docker")
    if program is None:
        return ""
    code, text = await _run(program, "image", "inspect", "--format", "{{.Id}}", image)
    return "" if code else text


async def _run(*command: str) -> tuple[int, str]:
    """Run a program, and return its exit code and the last line of its output."""
    child = await asyncio.create_subprocess_exec(
        *command,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await child.communicate()
    assert child.returncode is not None
    return child.returncode, output.decode(errors="replace").strip().rpartition("\n")[2]
