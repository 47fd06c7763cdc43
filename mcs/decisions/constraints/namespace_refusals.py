"""The reasons why a target refuses to create or use a namespace for a source.

The scheduler and the target's agent use the same texts. The texts are stored in decisions, so they
must not be reworded. This module avoids importing `State`, which would load numpy into the agent.
"""

from __future__ import annotations

from mcs.events.tenancy import ReportedSourceRule, is_reserved_name


def check_new_namespace(rule: ReportedSourceRule, name: str, source: str, count: int) -> str:
    """Return why the target refuses to create the namespace `name` for a source, or else "".

    `name` must match `rule`. `count` is the number of namespaces already created for the source.
    """
    if is_reserved_name(name):
        return f"the name {name} is reserved, so mcs does not create this namespace"
    if count >= rule.max_namespaces:
        return (
            f"{source} has reached its limit of {rule.max_namespaces} namespaces: delete one in "
            "the target, or raise maxCount in its TenancyPolicy"
        )
    return ""


def check_created_namespace(rule: ReportedSourceRule, name: str, *, is_terminating: bool) -> str:
    """Return why a namespace that mcs created accepts no new pods, or else ""."""
    if not rule.matches(name):
        return f"namespace {name} no longer matches a pattern of the TenancyPolicy"
    if is_terminating:
        return f"namespace {name} is being deleted, and can be created again afterwards"
    return ""


def check_template_class(rule: ReportedSourceRule, name: str, class_name: str) -> str:
    """Return why pods in a created namespace may not use a PriorityClass, or else ""."""
    if rule.allows_priority_class(class_name):
        return ""
    return f"the TenancyPolicy does not allow the PriorityClass {class_name} in namespace {name}"
