"""The match condition with which API servers skip the webhooks while mcs is switched off.

Kubernetes merges match conditions by name, so applying the manifests again keeps this condition.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.json_data import Json, get_list

_CONDITION: Final = "switched-off"
# The other webhooks stay active, because they protect existing pods or admit pods that only mcs can
# place.
_SKIPPED_WEBHOOKS: Final = ("children", "elect-jobs", "elect-all", "workloads", "hints")


def is_bypassed(configuration: Json) -> bool:
    """Return whether a MutatingWebhookConfiguration has the match condition `switched-off`."""
    return bool(_find_expression(configuration, _CONDITION))


def add_bypass(configuration: Json) -> Json:
    """Return a webhook configuration that skips each new pod that may run as an ordinary pod."""
    expressions = dict.fromkeys(_SKIPPED_WEBHOOKS, "false")
    expressions["here"] = _find_expression(configuration, "runs-elsewhere")
    return _replace_condition(configuration, expressions)


def remove_bypass(configuration: Json) -> Json:
    """Return a webhook configuration without the match condition `switched-off`."""
    return _replace_condition(configuration, {}) if is_bypassed(configuration) else configuration


def _find_expression(configuration: Json, name: str) -> str:
    hooks = get_list(configuration, "webhooks")
    conditions = (each for hook in hooks for each in get_list(hook, "matchConditions"))
    return next((str(each["expression"]) for each in conditions if each["name"] == name), "")


def _replace_condition(configuration: Json, expressions: dict[str, str]) -> Json:
    def replace(hook: Json) -> Json:
        stored = get_list(hook, "matchConditions")
        conditions = [each for each in stored if each["name"] != _CONDITION]
        if expression := expressions.get(str(hook["name"]).partition(".")[0]):
            conditions.append({"name": _CONDITION, "expression": expression})
        return hook if conditions == list(stored) else {**hook, "matchConditions": conditions}

    return {**configuration, "webhooks": list(map(replace, get_list(configuration, "webhooks")))}
