"""CEL that distinguishes the fields that a client sent from the fields that admission added.

An admission policy sees a new object after all mutating webhooks have changed it. However, the API
server lists the fields of the request in `managedFields` before it calls those webhooks. A client
can add entries to that list, but cannot keep a field that it sends out of the list. If the list is
missing, every field counts as sent.
"""

from __future__ import annotations

from typing import Final

from mcs.admission.policies import quote_cel

# The schema with which the API server checks the types of a policy lacks this field.
_ENTRIES: Final = "dyn(object.metadata).?managedFields.orValue([])"


def build_cel_was_added(path: str, *, key: str = "", name: str = "") -> str:
    """Return CEL that is true if the request to create an object did not contain a field.

    If the object has that field anyway, the API server or a mutating webhook added it.

    Args:
        path: The path of the field, such as `spec.containers.[main].env`. Brackets select the item
            of a list by its name. The path must not lead into an atomic list or map.
        key: A CEL expression for a key of the map at `path`, to test only that key.
        name: A CEL expression for a name in the list at `path`, to test only that item.
    """
    steps = [
        quote_cel(f'k:{{"name":"{step[1:-1]}"}}' if step.startswith("[") else f"f:{step}")
        for step in path.split(".")
    ]
    # Every object of mcs has labels, so this check fails only if the list is missing or unreadable.
    checks = [f"{_ENTRIES}.exists(m, m.?fieldsV1[?'f:metadata'].hasValue())"]
    if key:
        steps.append(f"'f:' + {key}")
    if name:
        # The list contains the name as JSON, so a name that needs escaping would never be found.
        checks.append(f"{name}.matches('^[-._a-zA-Z0-9]+$')")
        steps.append(f"""'k:{{"name":"' + {name} + '"}}'""")
    lookup = "".join(f"[?{step}]" for step in steps)
    return f"({' && '.join(checks)} && !{_ENTRIES}.exists(m, m.?fieldsV1{lookup}.hasValue()))"


def build_cel_sent_only_keys(path: str, allowed: str) -> str:
    """Return CEL that restricts the keys that a request may set in a map, such as the labels.

    `allowed` is a CEL condition on the key `k`. Keys that mutating webhooks added are exempt.
    """
    entries = "dyn(object)" + "".join(f".?{step}" for step in path.split("."))
    return f"{entries}.orValue({{}}).all(k, {allowed} || {build_cel_was_added(path, key='k')})"
