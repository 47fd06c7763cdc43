"""Builds a log in which the current scheduler holds an event schema."""

from msgspec.structs import replace

from mcs.events.decisions import PolicyActivated
from tests.log_builder import World


class _WorldWithSchema(World):
    def __init__(self, schema):
        self._schema = schema
        super().__init__()

    def _append(self, events, term=0):
        events = [
            replace(each, schema=self._schema) if isinstance(each, PolicyActivated) else each
            for each in events
        ]
        super()._append(events, term)


def build_world_with_schema(schema):
    """Return a `World` with an active schema. Its clock ticks name the newest schema."""
    world = _WorldWithSchema(schema)
    world.tick()
    world.mark()
    return world
