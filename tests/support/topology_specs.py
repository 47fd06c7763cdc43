"""Builds the parts of a pod spec that contain pod affinity and topology spread rules."""

REGION = "topology.kubernetes.io/region"
LABELS = {"app": "payroll", "revision": "7"}


def term(key=REGION, app="payroll", **fields):
    return {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}, **fields}


def spread(*terms, when="DoNotSchedule"):
    rules = [{"maxSkew": 1, "whenUnsatisfiable": when, **each} for each in terms]
    return {"topologySpreadConstraints": rules}


def required(kind, *terms):
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": list(terms)}}}


def preferred(kind, *terms, weight=30):
    weighted = [{"weight": weight, "podAffinityTerm": each} for each in terms]
    return {"affinity": {kind: {"preferredDuringSchedulingIgnoredDuringExecution": weighted}}}
