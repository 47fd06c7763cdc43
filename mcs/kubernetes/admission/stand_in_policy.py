"""The CEL expression that limits the agent's writes in the namespace for stand-in pods.

A source's agent needs to create no other pods. With these limits, a thief of the agent's token can
run only the stand-in program, which can read no token, Secret or volume.
"""

from __future__ import annotations

from mcs.kubernetes.admission.policies import build_cel_label_value, quote_cel
from mcs.kubernetes.pods.stand_ins import build_stand_in_command
from mcs.names import Keys


def build_cel_allows_stand_in_write(mcs_namespace: str, keys: Keys) -> str:
    """Return CEL that matches the creation of a stand-in, a metadata update or a deletion.

    The agent cannot write the status, because the relay identifies a stand-in by its `podIP`.
    """
    command = ", ".join(map(quote_cel, build_stand_in_command(mcs_namespace)))
    absent_in_container = ("args", "envFrom", "lifecycle", "livenessProbe", "startupProbe")
    container = [
        f"c.?command.orValue([]) == [{command}]",
        *(f"!has(c.{field})" for field in absent_in_container),
        "c.?env.orValue([]).all(e, !has(e.valueFrom) || has(e.valueFrom.fieldRef))",
        "c.?readinessProbe.?tcpSocket.hasValue() && !has(c.readinessProbe.tcpSocket.host)",
        "c.?securityContext.?allowPrivilegeEscalation.orValue(true) == false",
    ]
    absent_in_spec = ("volumes", "initContainers", "nodeName", "hostNetwork", "hostPID", "hostIPC")
    pod = [
        f"{build_cel_label_value('object', keys.stand_in_label)} != ''",
        "object.spec.?automountServiceAccountToken.orValue(true) == false",
        "object.spec.?securityContext.?runAsNonRoot.orValue(false) == true",
        "!object.spec.?priorityClassName.orValue('').startsWith('system-')",
        *(f"!has(object.spec.{field})" for field in absent_in_spec),
        "size(object.spec.containers) == 1",
        f"object.spec.containers.all(c, {' && '.join(container)})",
    ]
    is_metadata_update = "request.?subResource.orValue('') == '' && object.spec == oldObject.spec"
    return (
        f"request.operation == 'CREATE' ? ({' && '.join(pod)}) : "
        f"request.operation == 'DELETE' || ({is_metadata_update})"
    )
