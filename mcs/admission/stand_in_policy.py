"""The CEL expression that limits the agent's writes in the namespace for stand-in pods.

A source's agent needs to create no other pods. With these limits, a thief of the agent's token can
run only the stand-in program, and cannot give it a token, a Secret or a volume.

The cluster's own admission may add volumes, variables and containers (see `sent_fields`). Labels
and annotations can configure sidecar injectors, so the agent may set only the labels and
annotations that a stand-in needs.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.admission.policies import build_cel_label_value, quote_cel
from mcs.admission.sent_fields import build_cel_sent_only_keys, build_cel_was_added
from mcs.names import Keys
from mcs.networking.stand_ins import (
    STAND_IN_ANNOTATIONS,
    STAND_IN_CONTAINER,
    STAND_IN_LABELS,
    build_stand_in_command,
)

_CONTAINER_PATH: Final = f"spec.containers.[{STAND_IN_CONTAINER}]"
_NEVER_IN_SPEC: Final = ("nodeName", "hostNetwork", "hostPID", "hostIPC")
# With `hostAliases` or `dnsConfig`, a thief could redirect the connections of an injected sidecar.
_NOT_SENT_IN_SPEC: Final = ("volumes", "initContainers", "hostAliases", "dnsConfig")
_NOT_SENT_IN_CONTAINER: Final = (
    "args",
    "envFrom",
    "lifecycle",
    "startupProbe",
    "volumeMounts",
    "volumeDevices",
)


def build_cel_allows_stand_in_write(mcs_namespace: str, keys: Keys) -> str:
    """Return CEL that matches the creation of a stand-in, a metadata update or a deletion.

    The agent cannot write the status, because the relay identifies a stand-in by its `podIP`.
    """
    pod = [
        f"{build_cel_label_value('object', keys.stand_in_label)} != ''",
        _cel_sent_only("labels", STAND_IN_LABELS, keys.stand_in_label),
        _cel_sent_only("annotations", STAND_IN_ANNOTATIONS, keys.stand_in_route_annotation),
        "object.spec.?automountServiceAccountToken.orValue(true) == false",
        (
            "(object.spec.?serviceAccountName.orValue('default') == 'default' || "
            f"{build_cel_was_added('spec.serviceAccountName')})"
        ),
        "object.spec.?securityContext.?runAsNonRoot.orValue(false) == true",
        "!object.spec.?priorityClassName.orValue('').startsWith('system-')",
        *(f"!has(object.spec.{field})" for field in _NEVER_IN_SPEC),
        *(_cel_was_not_sent("object.spec", "spec", field) for field in _NOT_SENT_IN_SPEC),
        (
            f"object.spec.containers.all(c, c.name == {quote_cel(STAND_IN_CONTAINER)} ? "
            f"({_cel_is_stand_in_container(mcs_namespace)}) : "
            f"{build_cel_was_added('spec.containers', name='c.name')})"
        ),
    ]
    is_metadata_update = "request.?subResource.orValue('') == '' && object.spec == oldObject.spec"
    return (
        f"request.operation == 'CREATE' ? ({' && '.join(pod)}) : "
        f"request.operation == 'DELETE' || ({is_metadata_update})"
    )


def _cel_is_stand_in_container(mcs_namespace: str) -> str:
    """Return CEL that is true if the container `c` runs nothing but the stand-in program."""
    command = ", ".join(map(quote_cel, build_stand_in_command(mcs_namespace)))
    # A literal value could contain `$(NAME)`, and so reveal a variable that admission has added.
    is_pod_uid = (
        "e.name == 'POD_UID' && e.?valueFrom.?fieldRef.?fieldPath.orValue('') == 'metadata.uid'"
    )
    is_added = build_cel_was_added(f"{_CONTAINER_PATH}.env", name="e.name")
    checks = [
        f"c.?command.orValue([]) == [{command}]",
        *(_cel_was_not_sent("c", _CONTAINER_PATH, field) for field in _NOT_SENT_IN_CONTAINER),
        f"c.?env.orValue([]).all(e, ({is_pod_uid}) || {is_added})",
        "has(c.readinessProbe)",
        *(
            f"(!has(c.{probe}) || (has(c.{probe}.tcpSocket) && !has(c.{probe}.tcpSocket.host)))"
            for probe in ("readinessProbe", "livenessProbe")
        ),
        "c.?securityContext.?allowPrivilegeEscalation.orValue(true) == false",
    ]
    return " && ".join(checks)


def _cel_was_not_sent(variable: str, path: str, field: str) -> str:
    return f"(!has({variable}.{field}) || {build_cel_was_added(f'{path}.{field}')})"


def _cel_sent_only(field: str, fixed: Mapping[str, str], free_key: str) -> str:
    """Return CEL that restricts the labels or annotations that the agent sets on a stand-in.

    The agent may set the key-value pairs in `fixed`, and `free_key` with any value.
    """
    entries = ", ".join(quote_cel(f"{key}={value}") for key, value in fixed.items())
    allowed = f"k == {quote_cel(free_key)} || k + '=' + object.metadata.{field}[k] in [{entries}]"
    return build_cel_sent_only_keys(f"metadata.{field}", allowed)
