"""Changes that controllers make to the containers of a pod template."""

from __future__ import annotations

from mcs.kubernetes.json_data import Json, get_list
from mcs.planning.workloads.templates import PodTemplate


def update_spec(template: PodTemplate, **fields: object) -> PodTemplate:
    """Return a template with some fields of its spec replaced."""
    return template._replace(spec={**template.spec, **fields})


def append_to_spec(template: PodTemplate, key: str, *items: Json) -> PodTemplate:
    """Return a template with more items in a list of its spec, such as `initContainers`."""
    return update_spec(template, **{key: [*get_list(template.spec, key), *items]})


def add_default_port(
    template: PodTemplate, container_name: str, port_name: str, number: int
) -> PodTemplate:
    """Add a port to a container, unless the container has a port with that name.

    The port matters with `hostNetwork`, because two pods with the port cannot share a node. If no
    container has the given name, the first container gets the port.
    """
    containers = list(get_list(template.spec, "containers"))
    names = [each.get("name") for each in containers]
    index = names.index(container_name) if container_name in names else 0
    ports = get_list(containers[index], "ports")
    if all(each.get("name") != port_name for each in ports):
        port = {"name": port_name, "containerPort": number}
        containers[index] = {**containers[index], "ports": [*ports, port]}
    return update_spec(template, containers=containers)
