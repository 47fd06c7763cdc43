"""Third-party webhooks and admission policies, which a namespace turns on with labels."""

import base64
import contextlib
import json
import ssl

from aiohttp import web

from tests.differential.nodes import format_node_name
from tests.differential.workloads import (
    APP_LABELS,
    DEDICATED_KEY,
    GATE_PREFIX,
    HARDENED,
    SSD_LABELS,
    format_class_name,
)
from tools.cluster.certificates import Authority

_API = "admissionregistration.k8s.io/v1"
# The API server calls webhooks in the order of these names, and that of mcs starts with `mcs-`.
_CONFIGURATION_NAMES = {"early": "a-early", "late": "z-late"}
_POLICIES = {
    "team-label": "'team' in object.metadata.labels",
    "known-schedulers": (
        "object.spec.schedulerName == 'default-scheduler' || "
        "object.spec.schedulerName.startsWith('in-')"
    ),
    "known-tolerations": (
        "object.spec.tolerations.all(t, has(t.key) && "
        "(t.key.startsWith('example.com/') || t.key.startsWith('node.kubernetes.io/')))"
    ),
}


def build_admission_labels(setup):
    """Return the namespace labels that turn on the admission rules of a cluster set-up."""
    labels = {
        **{f"example.com/{stage}": change for stage, change in setup.webhooks.items()},
        "example.com/policy": setup.policy,
        "pod-security.kubernetes.io/enforce": setup.pod_security,
    }
    return {key: value for key, value in labels.items() if value}


def build_policies():
    """Yield each ValidatingAdmissionPolicy and its binding."""
    for name, expression in _POLICIES.items():
        constraints = {
            "resourceRules": [_build_pod_rule("CREATE", "UPDATE")],
            "namespaceSelector": {"matchLabels": {"example.com/policy": name}},
            "objectSelector": {"matchLabels": APP_LABELS},
        }
        validation = {"expression": expression, "message": f"the pod violates {name}"}
        specs = {
            "Policy": {"matchConstraints": constraints, "validations": [validation]},
            "PolicyBinding": {"policyName": name, "validationActions": ["Deny"]},
        }
        for suffix, spec in specs.items():
            kind = f"ValidatingAdmission{suffix}"
            yield {"apiVersion": _API, "kind": kind, "metadata": {"name": name}, "spec": spec}


@contextlib.asynccontextmanager
async def serve_webhooks(federation, variants):
    """Serve the mutating webhooks of all variants on the loopback address, and register them."""
    by_namespace = {variant.namespace: variant for variant in variants}

    async def review(http_request):
        cluster, stage = http_request.match_info["cluster"], http_request.match_info["stage"]
        request = (await http_request.json())["request"]
        variant, spec = by_namespace[request["namespace"]], request["object"]["spec"]
        changes = _mutate(spec, variant.clusters[cluster].webhooks[stage], variant, cluster)
        patch = [{"op": "add", "path": f"/spec/{k}", "value": v} for k, v in changes.items()]
        response = {"uid": request["uid"], "allowed": True}
        if patch:
            response |= {"patchType": "JSONPatch", "patch": _encode(json.dumps(patch).encode())}
        return web.json_response(
            {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}
        )

    folder = federation.folder / "webhooks"
    folder.mkdir()
    authority = Authority(folder)
    pair = authority.server("server", ["localhost"], ["127.0.0.1"])
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pair.certificate, pair.key)
    application = web.Application()
    application.router.add_post("/{cluster}/{stage}", review)
    runner = web.AppRunner(application, access_log=None)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=tls).start()
        bundle = _encode(authority.pair.certificate.read_bytes())
        for cluster, plane in federation.planes.items():
            url = f"https://127.0.0.1:{runner.addresses[0][1]}/{cluster}"
            await plane.apply(_build_webhook(stage, url, bundle) for stage in _CONFIGURATION_NAMES)
        yield
    finally:
        await runner.cleanup()


def _mutate(spec, change, variant, cluster):
    """Return the fields of a pod spec that a webhook sets."""

    def append(field, item):
        items = spec.get(field, [])
        is_present = any(each.get("name", each) == item.get("name", item) for each in items)
        return {} if is_present else {field: [*items, item]}

    match change:
        case "node-name":
            has_node = variant.clusters[cluster].nodes
            return {"nodeName": format_node_name(variant, cluster, 0)} if has_node else {}
        case "scheduler-name":
            return {"schedulerName": format_class_name([cluster])}
        case "selector":
            return {"nodeSelector": spec["nodeSelector"] | SSD_LABELS}
        case "toleration":
            return append("tolerations", {"key": DEDICATED_KEY, "operator": "Exists"})
        case "gate" | "last-gate":
            name = GATE_PREFIX + ("timed" if change == "gate" else "last")
            return append("schedulingGates", {"name": name})
        case "sidecar":
            sidecar = {"name": "sidecar", "image": "envoy", "securityContext": HARDENED}
            return append("containers", {**sidecar, "resources": {"requests": {"cpu": "100m"}}})
    raise ValueError(f"unknown webhook change {change!r}")


def _build_webhook(stage, url, bundle):
    label = {"key": f"example.com/{stage}", "operator": "Exists"}
    webhook = {
        "name": f"{stage}.example.com",
        "clientConfig": {"url": f"{url}/{stage}", "caBundle": bundle},
        "rules": [_build_pod_rule("CREATE")],
        "namespaceSelector": {"matchExpressions": [label]},
        "objectSelector": {"matchLabels": APP_LABELS},
        "timeoutSeconds": 30,
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return {
        "apiVersion": _API,
        "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": _CONFIGURATION_NAMES[stage]},
        "webhooks": [webhook],
    }


def _build_pod_rule(*operations):
    return {
        "operations": list(operations),
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "resources": ["pods"],
    }


def _encode(data):
    return base64.b64encode(data).decode()
