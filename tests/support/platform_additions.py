"""The additions of a demanding platform, modeled on common Kyverno policies and injectors."""

import copy

FINALIZER = "example.com/audit"
_RESTRICTED = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}


def add_to_object(kind, manifest):
    """Return a manifest with the platform's additions. A second call adds nothing more."""
    item = copy.deepcopy(manifest)
    metadata, spec = item["metadata"], item.get("spec") or {}
    for field in "labels", "annotations":
        metadata[field] = {**(metadata.get(field) or {}), "example.com/team": "a"}
    _append(metadata, "finalizers", FINALIZER)
    match kind:
        case "Pod":
            _add_to_pod(spec)
        case "Service":
            for port in spec.get("ports") or ():
                port["appProtocol"] = "tcp"
        case "EndpointSlice":
            for endpoint in item.get("endpoints") or ():
                endpoint["zone"] = "a"
                endpoint["conditions"]["serving"] = True
        case "ResourceQuota":
            item["spec"] = spec | {"hard": spec.get("hard", {}) | {"services.nodeports": "0"}}
        case "Node" if "providerID" in spec:
            _append(spec, "taints", {"key": "example.com/new", "effect": "NoSchedule"})
            if "capacity" in item.get("status", {}):
                item["status"]["capacity"]["example.com/dongle"] = "1"
                _append(item["status"], "conditions", {"type": "Audited", "status": "True"})
    return item


def _add_to_pod(spec):
    main = spec["containers"][0]
    main["image"] = "mirror.example/" + main["image"].removeprefix("mirror.example/")
    main.setdefault("resources", {}).setdefault("limits", {}).setdefault("cpu", "500m")
    spec.setdefault("securityContext", {})["fsGroup"] = 1000
    secret = {"secretKeyRef": {"name": "proxy", "key": "url", "optional": True}}
    _append(main, "env", {"name": "HTTPS_PROXY", "valueFrom": secret})
    _append(main, "volumeMounts", {"name": "company-ca", "mountPath": "/etc/ssl/certs"})
    _append(spec, "volumes", {"name": "company-ca", "configMap": {"name": "ca", "optional": True}})
    _append(spec, "imagePullSecrets", {"name": "mirror"})
    _append(spec, "tolerations", {"key": "example.com/spot", "operator": "Exists"})
    for field, name in ("containers", "sidecar"), ("initContainers", "setup"):
        _append(spec, field, {"name": name, "image": "agent", "securityContext": _RESTRICTED})


def _append(parent, field, new):
    def identify(item):
        return item.get("name", item) if isinstance(item, dict) else item

    items = list(parent.get(field) or ())
    parent[field] = items if identify(new) in map(identify, items) else [*items, new]
