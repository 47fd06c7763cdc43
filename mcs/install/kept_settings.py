"""Copies the settings of the installed Deployments into the manifests that `mcs install` applies.

`mcs install` uses server-side apply, which removes or resets every field that an earlier run set
and the current run omits. Each run therefore starts from the installed Deployments, and changes
only the settings that the user passes as options.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, cast

import mcs
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.query_server import QUERY_SERVER_APP
from mcs.deployment.settings_variables import (
    ENTRY_NOUNS,
    POLICY_VARIABLES,
    RESERVABLE_PERCENT_VARIABLE,
    format_option_name,
)
from mcs.deployment.values.chart import get_value, list_option_variables
from mcs.errors import BadSettings
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.status.rollout import ReplicatedWorkload

DEFAULT_IMAGE_ANNOTATION: Final = "multicluster-scheduler/default-image"
"""The annotation that records the default image of the mcs version that installed a Deployment."""
_NATS_URL_ANNOTATION: Final = "multicluster-scheduler/default-nats"
_PROXY_ANNOTATION: Final = "multicluster-scheduler/proxy-secret"
# mcs 0.1.0 did not write `DEFAULT_IMAGE_ANNOTATION`, so assume this default image for a Deployment
# that lacks the annotation.
_FIRST_DEFAULT_IMAGE: Final = "mcs:0.1.0"
# `mcs install` can set these environment variables, so it must copy their installed values into the
# new manifest to keep them. Variables that `mcs install` never sets need no copy, because
# server-side apply leaves them unchanged.
_KEPT_VARIABLES: Final = {
    *ENTRY_NOUNS,
    *POLICY_VARIABLES.values(),
    RESERVABLE_PERCENT_VARIABLE,
    "MCS_LOG_FORMAT",
}


def get_main_container(deployment: ReplicatedWorkload) -> Json:
    """Return the container that runs mcs, even if an administrator has added a sidecar."""
    containers = get_list(deployment.spec.template.spec, "containers")
    name = deployment.metadata.name.removeprefix("mcs-")
    return next((each for each in containers if each["name"] == name), containers[0])


def read_literal_variables(deployment: ReplicatedWorkload | None) -> dict[str, str]:
    """Return the environment variables of a Deployment, except those that use `valueFrom`."""
    entries = get_list(get_main_container(deployment), "env") if deployment else ()
    return {
        str(each["name"]): str(each.get("value", "")) for each in entries if "valueFrom" not in each
    }


def choose_image(site: InstallationSite, sites: Sequence[InstallationSite]) -> str:
    """Return the image for a cluster if `--image` is omitted.

    A cluster that already runs mcs keeps its image. A new cluster gets the image that the other
    clusters in `sites` run.

    Raises:
        BadSettings: The clusters run different images, or a custom image of another mcs version.
    """
    relevant = [site] if AGENT_APP in site.deployments else sites
    images = {
        _get_kept_image(each, each.deployments[AGENT_APP])
        for each in relevant
        if AGENT_APP in each.deployments
    }
    if len(images) > 1:
        raise BadSettings(
            f"cannot choose an image for {site.name}, because the other clusters run different "
            f"images ({', '.join(sorted(images))}): first run `mcs install {site.context} --image "
            "IMAGE`"
        )
    return images.pop() if images else mcs.IMAGE


def _get_kept_image(site: InstallationSite, deployment: ReplicatedWorkload) -> str:
    """Return the image that an installed Deployment gets if `--image` is omitted.

    A custom image is kept. The default image of an earlier mcs version is replaced by the default
    image of this version.

    Raises:
        BadSettings: The Deployment has a custom image, and another version of mcs installed it.
    """
    image = str(get_main_container(deployment)["image"])
    annotations = deployment.metadata.annotations or {}
    earlier_default = annotations.get(DEFAULT_IMAGE_ANNOTATION, _FIRST_DEFAULT_IMAGE)
    if image == earlier_default:
        return mcs.IMAGE
    # Refuse to keep a custom image across mcs versions, because the webhooks and RBAC rules of this
    # version may not work with the image of another version.
    if earlier_default != mcs.IMAGE:
        raise BadSettings(
            f"{site.name} runs the image {image}, which another version of mcs installed: pass "
            f"--image with an image of mcs {mcs.__version__}"
        )
    return image


def keep_installed_settings(
    site: InstallationSite, manifest: Json, *, keeps_image: bool, keeps_replicas: bool
) -> None:
    """Copy the administrator's settings from the installed Deployment into its new manifest.

    Raises:
        BadSettings: The image cannot be kept.
    """
    metadata = get_dict(manifest, "metadata")
    metadata["annotations"] = get_dict(metadata, "annotations") | {
        DEFAULT_IMAGE_ANNOTATION: mcs.IMAGE
    }
    installed = site.deployments.get(str(metadata["name"]))
    if installed is None:
        return
    container, current = get_manifest_container(manifest), get_main_container(installed)
    container |= {field: current[field] for field in ("args", "resources") if current.get(field)}
    if keeps_image:
        container["image"] = _get_kept_image(site, installed)
    # Keep a replica count of zero only for the query server, which administrators turn off in this
    # way. Any other Deployment is scaled to zero only during maintenance, so `mcs install` starts
    # it again.
    if keeps_replicas and (installed.spec.replicas or metadata["name"] == QUERY_SERVER_APP):
        get_dict(manifest, "spec")["replicas"] = installed.spec.replicas
    # Keep the environment variables in their installed order. A different order would change the
    # pod template and restart the pods.
    kept = {*_KEPT_VARIABLES, *list_option_variables(installed.metadata.name)}
    _merge_variables(container, (each for each in get_list(current, "env") if each["name"] in kept))


def configure_nats_connection(
    site: InstallationSite, manifest: Json, proxy_secret: str | None
) -> None:
    """Set the NATS URL and the HTTP proxy in the manifest of an mcs Deployment.

    A URL that an administrator set on the installed Deployment is kept until the address of NATS
    changes. A new Deployment copies the URL and the HTTP proxy from the agent's Deployment.

    `proxy_secret` names the Secret that contains `HTTPS_PROXY`. Pass "" for no HTTP proxy, or None
    to keep the installed setting.
    """
    metadata, container = get_dict(manifest, "metadata"), get_manifest_container(manifest)
    url = next((each for each in get_list(container, "env") if each["name"] == "MCS_NATS"), None)
    if url is None:
        return
    installed = site.deployments.get(str(metadata["name"]))
    model = installed or site.deployments.get(AGENT_APP)
    recorded = (model.metadata.annotations if model else None) or {}
    annotations = get_dict(metadata, "annotations")
    annotations[_NATS_URL_ANNOTATION] = url["value"]
    if "nats" in site.given_values:
        # The chart's default URL of NATS works only in the cluster that runs NATS. Replace that
        # default with the address that all clusters use.
        if (given := get_value(site.given_values, "nats")) not in {"", get_value({}, "nats")}:
            url["value"] = given
    # Keep a URL that an administrator set, such as a wss:// URL, until the address of NATS changes.
    elif recorded.get(_NATS_URL_ANNOTATION) == url["value"]:
        url["value"] = read_literal_variables(model).get("MCS_NATS", url["value"])
    before = recorded.get(_PROXY_ANNOTATION, "")
    after = before if proxy_secret is None else proxy_secret
    # Server-side apply replaces `envFrom` as a whole, so repeat the administrator's entries.
    sources = list(get_list(get_main_container(installed), "envFrom")) if installed else []
    if before != after:
        sources = [each for each in sources if each != {"secretRef": {"name": before}}]
    if after:
        annotations[_PROXY_ANNOTATION] = after
        if {"secretRef": {"name": after}} not in sources:
            sources.append({"secretRef": {"name": after}})
    if sources or before:
        container["envFrom"] = sources


def change_variables(site: InstallationSite, manifest: Json, variables: Mapping[str, str]) -> None:
    """Set environment variables in the new manifest of a Deployment.

    If the last label or pool is removed, its variable stays in the manifest with an empty value,
    which mcs treats as unset. Server-side apply would not remove an omitted variable that `kubectl
    set env` has written.
    """
    name = str(get_dict(manifest, "metadata")["name"])
    for variable in variables:
        check_variable_is_editable(site, name, variable)
    entries: list[Json] = [{"name": key, "value": value} for key, value in variables.items()]
    _merge_variables(get_manifest_container(manifest), entries)


def check_variable_is_editable(site: InstallationSite, name: str, variable: str) -> None:
    """Check that setting `variable` in the installed Deployment `name` is safe and takes effect.

    Raises:
        BadSettings: The setting comes from a container argument, a ConfigMap or a Secret.
    """
    installed = site.deployments.get(name)
    if installed is None:
        return
    container, option = get_main_container(installed), format_option_name(variable)
    prefix = f"cannot change {option} in {site.name}, because the Deployment {NAMESPACE}/{name}"
    arguments = cast(list[str], container.get("args") or [])
    flags = {option, option.replace("--", "--no-")}
    if any(argument.partition("=")[0] in flags for argument in arguments):
        raise BadSettings(f"{prefix} sets it as a container argument: remove that argument first")
    if any(each["name"] == variable and "valueFrom" in each for each in get_list(container, "env")):
        raise BadSettings(
            f"{prefix} reads {variable} from a ConfigMap or a Secret: change the value there, and "
            "restart the Deployment"
        )


def _merge_variables(container: Json, entries: Iterable[Json]) -> None:
    """Add `entries` to the container's `env`, replacing any variables with the same names."""
    by_name = {each["name"]: each for each in (*get_list(container, "env"), *entries)}
    container["env"] = list(by_name.values())


def get_manifest_container(manifest: Json) -> Json:
    """Return the only container in the manifest of a Deployment or a StatefulSet."""
    template = get_dict(get_dict(manifest, "spec"), "template")
    return get_list(get_dict(template, "spec"), "containers")[0]
