"""Kubernetes Events about delegates, in the form in which a target reports them to the source.

A reported message may contain names, but no container output. The output of probes and lifecycle
hooks is removed, and the source fetches it with an encrypted request (see `probe_outputs`).
"""

from __future__ import annotations

import re
from typing import Final

from mcs.events.observations import KubernetesEvent
from mcs.kubernetes.kinds import CoreEvent

MAX_MESSAGE_LENGTH: Final = 300
_MAX_NAME_LENGTH: Final = 64
_MAX_COUNT: Final = 1 << 31

_START_FAILURE_REASONS: Final = frozenset(
    {
        "FailedAttachVolume",
        "FailedCreatePodContainer",
        "FailedCreatePodSandBox",
        "FailedMapVolume",
        "FailedMount",
        "FailedPrepareDynamicResources",
        "NetworkNotReady",
    }
)
"""Reasons of warnings about start failures for which the status shows only `ContainerCreating`.

See `pkg/kubelet/events/event.go`.
"""

POST_START_HOOK_REASON: Final = "FailedPostStartHook"
_HOOK_REASONS: Final = (POST_START_HOOK_REASON, "FailedPreStopHook")
REASONS_WITH_OUTPUT: Final = frozenset({"Unhealthy", "ProbeWarning", *_HOOK_REASONS})
"""Reasons of the Events whose message can contain the output of a probe or lifecycle hook."""

# After ten different messages with the same reason, client-go adds the prefix in parentheses.
_OUTPUT: Final = re.compile(
    r"((?:\(combined from similar events\): )?\w+ probe \w+)\b(.*)|(.*?), message: .*", re.DOTALL
)
_KUBELET_PROBE_ERROR: Final = re.compile(
    r"(HTTP probe failed with statuscode: \d{3}|connection refused|i/o timeout"
    r"|context deadline exceeded)[^:]{0,60}\Z"
)
"""Endings of a probe failure message that come from the kubelet, and so are safe to report."""


def sanitize_event(event: CoreEvent) -> KubernetesEvent:
    """Convert an Event to its reported form, with limited size and without container output."""
    source = event.source.component if event.source else ""
    series = event.series.count if event.series else 0
    return KubernetesEvent(
        reason=(event.reason or "")[:_MAX_NAME_LENGTH],
        message=_remove_container_output(event)[:MAX_MESSAGE_LENGTH],
        warning=event.type == "Warning",
        count=min(max(event.count or 0, series, 1), _MAX_COUNT),
        component=(source or event.reporting_component or "")[:_MAX_NAME_LENGTH],
    )


def describe_start_failure_event(event: KubernetesEvent) -> str:
    """Return why the delegate cannot start according to an Event, or else an empty string."""
    if not event.warning or event.reason not in _START_FAILURE_REASONS:
        return ""
    return f"{event.reason}: {event.message}"


def _remove_container_output(event: CoreEvent) -> str:
    """Return the message of an Event without the output of a probe or lifecycle hook."""
    # The message about a hook can contain its command as well as its output.
    if event.reason in _HOOK_REASONS:
        return f"{event.reason.removeprefix('Failed')} failed"
    message = event.message or ""
    match = _OUTPUT.match(message)
    if match is None:
        return message
    if match[3] is not None:
        return match[3]
    harmless = _KUBELET_PROBE_ERROR.search(match[2])
    return f"{match[1]}: {harmless[1]}" if harmless else match[1]
