"""The objects that ``mcs install`` applies to each cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import cast

import msgspec

from mcs.deployment.manifests import build_agent_objects, build_scheduler_objects, build_ui_objects
from mcs.deployment.nats_server import get_default_secret_name
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.sites import NAMESPACE, Site, namespace
from mcs.kubernetes.json_data import Json
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, SOURCE_LABELS


class InstallOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options of ``mcs install``. ``clusters``: each a context, or ``NAME=CONTEXT``; ``open``:
    namespaces whose pods may run in all of them. ``ui``: one of them gets the page of `mcs ui`.
    """

    clusters: Sequence[str]
    image: str
    replicas: int = 2
    open: Sequence[str] = ()
    ui: bool = False


def objects_of(
    site: Site,
    options: InstallOptions,
    *,
    url: str,
    scheduler: bool,
    known: Iterable[str],
    ui: bool = False,
) -> list[Json]:
    """What a cluster gets besides NATS and credentials: an agent, and perhaps the ``scheduler`` and
    the page of ``mcs ui``.

    ``url``: where they reach NATS. ``known``: the names of all clusters, to which namespaces open.
    """

    def settings(process: str) -> DeploymentSettings:
        return DeploymentSettings(
            image=options.image,
            namespace=NAMESPACE,
            nats=url,
            nats_secret=get_default_secret_name(process),
            replicas=options.replicas,
            domain=site.domain,
        )

    return [
        *(build_scheduler_objects(settings("scheduler")) if scheduler else []),
        *(build_ui_objects(settings("ui")) if ui else []),
        *build_agent_objects(settings("agent"), cluster=site.name, roles=site.roles),
        *(_open_namespace(name, site.name, known) for name in options.open),
    ]


def with_image(objects: Iterable[Json], id: str) -> list[Json]:
    """``objects``, whose pods are replaced when the image of the same name is another one."""
    made = list(objects)
    for each in made if id else ():
        if each["kind"] == "Deployment":
            template = cast(Json, cast(Json, each["spec"])["template"])
            cast(Json, template["metadata"])["annotations"] = {"checksum/image": id}
    return made


def _open_namespace(name: str, cluster: str, known: Iterable[str]) -> Json:
    """The namespace ``name`` of a cluster, open to pods of the other clusters."""
    sources = (f"{SOURCE_LABELS}{other}" for other in known if other != cluster)
    labels = dict.fromkeys([NAMESPACE_LABEL, *sources], NAMESPACE_ENABLED)
    return namespace(name, labels=labels)
