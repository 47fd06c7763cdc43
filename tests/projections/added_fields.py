"""Runs mcs with one more field in every struct of events and projections.

`python -m tests.projections.added_fields` adds the field to the source code of each class while
its module is imported, as a contributor would. It then reads the stored logs and prints its
findings as JSON. It needs a process of its own, because mcs must not be imported yet.
"""

import ast
import json
import sys
from importlib.machinery import SourceFileLoader
from pathlib import Path

import msgspec

FIELD = "added_field"
DEFAULT = 3600
"""Python does not cache this integer, so equal values are not the same object."""

EXPORTS = ("5ecdc32/whole", "5ecdc32/trimmed", "459e564/whole", "459e564/clusters")
_BASES = {"msgspec.Struct", "Event", "Part", "ProxyDecision", "PlacementDecision"}
_NOT_HASHED = {"mcs.events.codec", "mcs.events.frames"}
_get_code = SourceFileLoader.get_code


def get_code_with_added_fields(loader, module):
    if not module.startswith(("mcs.events.", "mcs.projections.")) or module in _NOT_HASHED:
        return _get_code(loader, module)
    tree = ast.parse(loader.get_source(module))
    for node in tree.body:
        is_struct = isinstance(node, ast.ClassDef) and _BASES & set(map(ast.unparse, node.bases))
        if is_struct and node.name not in {"Event", "Part"}:
            node.body += ast.parse(f"{FIELD}: int = {DEFAULT}").body
    return compile(tree, loader.path, "exec", dont_inherit=True)


def find_structs(value):
    """Yield the structs in a value, except for shared default objects."""
    if isinstance(value, msgspec.Struct):
        yield value
        for name in value.__struct_fields__:
            child = getattr(value, name)
            if not any(child is default for default in value.__struct_defaults__):
                yield from find_structs(child)
    elif isinstance(value, dict | list | tuple):
        for child in value.values() if isinstance(value, dict) else value:
            yield from find_structs(child)


def find_hashed_structs(state):
    """Return the first struct of each type that enters the digest of a state."""
    inventory = state.inventory
    tables = (
        *(state.membership.members, state.backlog.proxies, state.ledger.placements),
        *(inventory.nodes, inventory.placed, inventory.prospects.pools, state.objects.clusters),
        *(state.policy, state.compaction, state.skipped, state.rests.known),
    )
    structs = {}
    for struct in find_structs(tables):
        structs.setdefault(type(struct), struct)
    return structs


def check_stored_logs():
    """Return the findings on the stored exports and histories."""
    from click.testing import CliRunner  # mcs is imported after the patch

    from mcs.cli import mcs_group
    from mcs.projections.serialization import deserialize_state, serialize_state
    from tests.histories import record

    findings = {"verdicts": {}, "same_digests": {}, "is_hashed": {}, "is_restored": {}}
    for export in EXPORTS:
        path = Path(record.__file__).parent / "exports" / export
        result = CliRunner().invoke(mcs_group, ["verify", "--json", "--log", str(path)])
        findings["verdicts"][export] = json.loads(result.stdout)["verdict"]

    def change_added_fields(state, *_):
        for cls in find_hashed_structs(state):
            name = f"{cls.__module__}.{cls.__name__}"
            if name in findings["is_hashed"]:
                continue
            # A restored state has not hashed its entries yet, so it notices the change.
            changed = deserialize_state(serialize_state(state))
            msgspec.structs.force_setattr(find_hashed_structs(changed)[cls], FIELD, 0)
            findings["is_hashed"][name] = changed.digest() != state.digest()
            findings["is_restored"][name] = (
                deserialize_state(serialize_state(changed)).digest() == changed.digest()
            )

    for path in record.histories():
        history = [(stream, stored) for stream, stored, _ in record.read(path)]
        recorded = json.loads(record.states_of(path).read_text())
        last_state = record.fold(history, change_added_fields)
        findings["same_digests"][path.name] = (
            record.states(history) == recorded
            and deserialize_state(serialize_state(last_state)).digest() == recorded["end"]
        )
    return findings


if __name__ == "__main__":
    assert "mcs" not in sys.modules
    SourceFileLoader.get_code = get_code_with_added_fields
    sys.stdout.write(json.dumps(check_stored_logs()))
