"""CEL expressions for the Services and EndpointSlices that the agent may write."""

from __future__ import annotations

from mcs.admission.policies import build_cel_label_value, quote_cel
from mcs.names import ALIAS_PORTS, RELAY_APP, Keys
from mcs.networking.alias_services import ALIAS_PREFIX, NAME_SLICE_MANAGER
from mcs.networking.gateway_slices import GATEWAY_MANAGER, MANAGED_BY_LABEL


def build_cel_is_own_service(namespace: str, keys: Keys) -> str:
    """Return CEL that matches a new or updated Service that stands for a source's Service.

    In the agent's own namespace, those are the alias Services, which lead only to the alias ports
    of the relay. In other namespaces, they are the copies, which select only the delegates of one
    source, and the name Services, which have no address. None of them has external IPs, so none can
    capture traffic for the cluster's own pods or addresses.
    """
    source = build_cel_label_value("object", keys.source_label)
    has_cluster_type = "object.spec.type == 'ClusterIP'"
    is_alias = (
        f"object.metadata.name.startsWith({quote_cel(ALIAS_PREFIX)}) && {has_cluster_type} && "
        f"object.spec.?selector[?'app.kubernetes.io/name'].orValue('') == {quote_cel(RELAY_APP)}"
        " && object.spec.?ports.orValue([]).all(p, type(p.targetPort) == int && "
        f"p.targetPort >= {ALIAS_PORTS.start} && p.targetPort < {ALIAS_PORTS.stop})"
    )
    is_copy = (
        f"{has_cluster_type} && "
        f"object.spec.?selector[?{quote_cel(keys.source_label)}].orValue('') == {source}"
    )
    is_name = (
        "!has(object.spec.selector) && "
        "(object.spec.type == 'ExternalName' || object.spec.?clusterIP.orValue('') == 'None')"
    )
    # Only another client can have added a selector to a name Service, in order to take it over.
    completes_takeover = (
        "!(request.operation == 'CREATE') && "
        "oldObject.spec.type == 'ExternalName' && has(oldObject.spec.selector)"
        f" && {has_cluster_type} && object.spec.?selector.orValue({{}}) == oldObject.spec.selector"
    )
    return (
        f"{source} != '' && !has(object.spec.externalIPs) && "
        f"(request.namespace == {quote_cel(namespace)} ? ({is_alias}) : "
        f"(({is_copy}) || ({is_name}) || ({completes_takeover})))"
    )


def build_cel_is_own_slice(variable: str) -> str:
    """Return a CEL expression that matches an EndpointSlice of the gateway or of a name Service.

    The slice of a name Service has no ports, so kube-proxy sends no traffic to its addresses.
    """
    manager = build_cel_label_value(variable, MANAGED_BY_LABEL)
    return (
        f"({manager} == {quote_cel(GATEWAY_MANAGER)} || "
        f"({manager} == {quote_cel(NAME_SLICE_MANAGER)} && "
        f"(!has({variable}.ports) || {variable}.ports == null || size({variable}.ports) == 0)))"
    )
