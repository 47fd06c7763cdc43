"""Lists the fields of all observations. As a program, it prints them for the running version."""

import enum
import json
import sys
from typing import get_args

import msgspec

from mcs.events.observations import Observation


def list_fields(annotation=Observation, path=""):
    """Yield the path and the type of each field, and the path of each member of an enum."""
    if isinstance(annotation, enum.EnumType):
        yield from ((f"{path}={member.value}", None) for member in annotation)
    elif isinstance(annotation, msgspec.StructMeta):
        path += annotation.__struct_config__.tag or ""
        for field in msgspec.structs.fields(annotation):
            yield f"{path}/{field.encode_name}", field.type
            yield from list_fields(field.type, f"{path}/{field.encode_name}")
    else:
        for argument in get_args(annotation):
            yield from list_fields(argument, path)


if __name__ == "__main__":
    sys.stdout.write(json.dumps(sorted(dict(list_fields()))))
