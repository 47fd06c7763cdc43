"""Explains why the containers of a placed pod fail, restart or do not start."""

from __future__ import annotations

from shlex import quote
from typing import Final

from mcs.kubernetes.status.pod_health import PodHealth

_IMAGE_ERRORS: Final = ("ImagePullBackOff", "ErrImagePull", "InvalidImageName", "ErrImageNeverPull")


def describe_failures(health: PodHealth) -> list[str]:
    """Return sentences about a pod's restarts and the last failure of its containers."""
    sentences = []
    if count := health.restarts:
        sentences.append(f"It has restarted {'once' if count == 1 else f'{count} times'}.")
    if health.last_failure:
        sentences.append(f"Its {health.last_failure}.")
    return sentences


def advise_on_failure(text: str, cluster: str) -> list[str]:
    """Return the remedies for the well-known reasons that occur in a status or an error message."""
    advice = []
    if "OOMKilled" in text:
        advice.append("Raise the container's memory request and limit.")
    if any(error in text for error in _IMAGE_ERRORS):
        advice.append(
            f"Check the image's name and tag, and that the nodes of {cluster} may pull the image. "
            "A private registry can need imagePullSecrets."
        )
    if "CreateContainerConfigError" in text:
        advice.append("Check the pod's securityContext, and its keys of Secrets and ConfigMaps.")
    return advice


def suggest_logs(health: PodHealth, namespace: str, name: str) -> list[str]:
    """Return the command that shows why a container has failed, if one has."""
    if not (health.restarts or health.last_failure):
        return []
    command = f"kubectl logs {quote(name)} -n {quote(namespace)}"
    if health.last_failure:
        command += f" -c {quote(health.last_failure.split()[1])}"
    return [f"Read the container's log: `{command}{' --previous' * bool(health.restarts)}`."]
