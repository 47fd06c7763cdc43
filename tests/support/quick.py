"""A fixture that shortens the controllers' delays. A folder's `conftest` imports it."""

import pytest

from mcs.agent.copies import copy_collector, copy_controller, shared_services
from mcs.agent.executor import creations, delays, delegate_sets, executor, retention
from mcs.agent.feedback import feedback
from mcs.agent.gateway import gateway
from mcs.agent.virtual_nodes import controller
from mcs.runtime import event_recorder

TIMES = (
    (copy_controller, {"POLL_S": 0.05, "RETRY_S": 0.01, "PERMISSION_WAIT_S": 0.0}),
    (copy_collector, {"PASS_INTERVAL_S": 0.03}),
    (shared_services, {"POLL_S": 0.05, "DEBOUNCE_S": 0.0}),
    (creations, {"IN_FLIGHT_TIMEOUT_S": 0.1, "WATCH_TIMEOUT_S": 0.05}),
    (creations, {"BLOCKED_RETRY_S": 0.01, "REPORT_AFTER_S": 0.02}),
    (delays, {"REPORT_AFTER_S": 0.02}),
    (delegate_sets, {"UNUSED_RETENTION_S": 0.1, "RETRY_S": 0.01}),
    (executor, {"WATCH_TIMEOUT_S": 0.05}),
    (retention, {"RETENTION_S": 0.05}),
    (event_recorder, {"DELAY_S": 0.0, "PER_SECOND": 10_000}),
    (feedback, {"STATUS_DELAY_S": 0.05, "CONFLICT_RETRY_S": 0.01, "CLEANUP_INTERVAL_S": 0.05}),
    (gateway, {"DEBOUNCE_S": 0.0, "PROBE_DELAY_S": 0.0}),
    (controller, {"RENEW_S": 0.03, "RETRY_S": 0.01, "DELETION_DELAY_S": 0.1}),
)


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    """Shorten the controllers' delays for each test."""
    for module, times in TIMES:
        for name, seconds in times.items():
            monkeypatch.setattr(module, name, seconds)
