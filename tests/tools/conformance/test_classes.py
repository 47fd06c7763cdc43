"""Tests of how the classes of a conformance run reach the target."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from tools.conformance import classes


def build_class(name, **metadata):
    return {"metadata": {"name": name, **metadata}, "provisioner": "disks"}


async def test_each_class_of_a_test_is_copied_once_without_its_server_metadata(monkeypatch):
    monkeypatch.setattr(classes, "_POLL_INTERVAL_S", 0)
    default, first, second = (
        build_class(name, resourceVersion="7") for name in ("default", "e2e-1", "e2e-2")
    )
    source, target = AsyncMock(), AsyncMock()
    source.items.side_effect = [[default, first], [], [first], [second], asyncio.CancelledError]

    with pytest.raises(asyncio.CancelledError):
        await classes.mirror_classes(source, target, "e2e-")

    created = [call.args[1] for call in target.create.await_args_list]
    assert created == [build_class("e2e-1"), build_class("e2e-2")]
