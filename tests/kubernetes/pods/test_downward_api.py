import copy

import pytest

from mcs.kubernetes.pods.downward_api import rewrite_field_refs, set_spark_driver_pod_name
from mcs.names import Keys

KEYS = Keys()


def variable(path, name="A"):
    return {"name": name, "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": path}}}


def path_of(path, name="A"):
    """Return the field path that a container's variable reads after the rewrite."""
    spec = {"containers": [{"env": [{"name": "B", "value": "b"}, variable(path, name)]}]}
    rewrite_field_refs(spec, KEYS)
    return spec["containers"][0]["env"][1]["valueFrom"]["fieldRef"]["fieldPath"]


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("metadata.name", "metadata.annotations['multicluster.admiralty.io/proxypod-name']"),
        ("metadata.uid", "metadata.labels['multicluster.admiralty.io/proxy-uid']"),
        ("metadata.namespace", "metadata.namespace"),
        ("metadata.labels['team']", "metadata.labels['team']"),
        ("metadata.annotations['a/b']", "metadata.annotations['a/b']"),
        ("metadata.annotations['multicluster.admiralty.io/delegate-name']", "metadata.name"),
        ("status.podIP", "status.podIP"),
        ("spec.nodeName", "spec.nodeName"),
    ],
)
def test_a_downward_api_variable_in_a_delegate_has_the_same_value_as_in_the_proxy(path, expected):
    assert path_of(path) == expected


def test_a_github_runner_gets_the_name_of_its_delegate():
    name = "ACTIONS_RUNNER_POD_NAME"
    assert path_of("metadata.name", name) == "metadata.name"
    assert (
        path_of(f"metadata.annotations['{KEYS.delegate_name_annotation}']", name) == "metadata.name"
    )


def test_a_spark_driver_gets_the_name_of_its_delegate():
    """Arguments override the properties file, which contains the name of the proxy."""
    properties = ["--properties-file", "/opt/spark/conf/spark.properties"]
    driver = {"args": ["driver", "--proxy-user", "a", *properties, "--class", "Pi", "pi.jar"]}
    others = [{}, {"args": properties[1:]}, {"args": ["cat", *properties[1:]]}]
    spec = {"containers": [driver, *copy.deepcopy(others)]}

    set_spark_driver_pod_name(spec, "c1-a-pi")

    named = ["--conf", "spark.kubernetes.driver.pod.name=c1-a-pi"]
    assert driver["args"] == [
        *("driver", "--proxy-user", "a", *named, *properties),
        *("--class", "Pi", "pi.jar"),
    ]
    assert spec["containers"][1:] == others


def test_downward_api_and_projected_volumes_read_the_values_of_the_proxy():
    item = {"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}
    whole = {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}
    cpu = {"path": "cpu", "resourceFieldRef": {"resource": "limits.cpu"}}
    spec = {
        "volumes": [
            {"name": "a", "downwardAPI": {"items": [item, cpu]}},
            {"name": "b", "projected": {"sources": [{"downwardAPI": {"items": [whole]}}]}},
            {"name": "c", "emptyDir": {}},
        ]
    }

    rewrite_field_refs(spec, KEYS)

    assert item["fieldRef"]["fieldPath"] == f"metadata.annotations['{KEYS.proxy_name_annotation}']"
    # Only the delegate's own labels include the zone of its node when the containers start.
    assert whole["fieldRef"]["fieldPath"] == "metadata.labels"
