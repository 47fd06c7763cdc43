"""Shorter times for controllers, for the tests in a folder whose ``conftest`` has this fixture."""

import pytest

from mcs.agent.copies import copy_collector, copy_controller, shared_services
from mcs.agent.executor import creations, delays, delegate_sets, executor, retention
from mcs.agent.feedback import feedback
from mcs.agent.gateway import gateway
from mcs.agent.virtual_nodes import controller
from mcs.runtime import event_recorder

TIMES = (
    (copy_controller, {"POLL_S": 0.05, "RETRY_S": 0.01, "GRANT_S": 0.0}),
    (copy_collector, {"EVERY_S": 0.03}),
    (shared_services, {"POLL_S": 0.05, "SOON_S": 0.0}),
    (creations, {"SETTLE_S": 0.1, "VIEW_S": 0.05, "BLOCKED_S": 0.01, "PATIENCE_S": 0.02}),
    (delays, {"PATIENCE_S": 0.02}),
    (delegate_sets, {"UNUSED_S": 0.1, "RETRY_S": 0.01}),
    (executor, {"VIEW_S": 0.05}),
    (retention, {"FORGET_S": 0.05}),
    (event_recorder, {"DELAY_S": 0.0, "PER_SECOND": 10_000}),
    (feedback, {"STATUS_DELAY_S": 0.05, "CONFLICT_S": 0.01, "FORGET_S": 0.05}),
    (gateway, {"SOON_S": 0.0, "ENDED_S": 0.0}),
    (controller, {"RENEW_S": 0.03, "RETRY_S": 0.01, "STAY_S": 0.1}),
)


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    """Set them for each test."""
    for module, times in TIMES:
        for name, seconds in times.items():
            monkeypatch.setattr(module, name, seconds)
