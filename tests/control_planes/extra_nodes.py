"""Adds nodes for the duration of a test."""

import contextlib


@contextlib.asynccontextmanager
async def extra_nodes(plane, prefix, count=1, **options):
    """Create nodes `<prefix>-0` …, as `ControlPlane.add_nodes` does, and delete them afterwards.

    Their pods are deleted first: those of a deleted node would stay for a minute, as if still
    running.
    """
    names = [f"{prefix}-{number}" for number in range(count)]
    try:
        yield await plane.add_nodes(count, prefix=prefix, **options)
    finally:
        for name in names:
            await plane.kubectl("cordon", name)
            await plane.kubectl("delete", "pods", "-A", f"--field-selector=spec.nodeName={name}")
        await plane.kubectl("delete", "node", *names)
