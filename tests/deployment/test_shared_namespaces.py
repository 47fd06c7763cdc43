"""The objects with which one option gives every consent for a namespace."""

import pytest

from mcs.deployment.shared_namespaces import build_shared_namespace_objects
from mcs.errors import BadSettings


@pytest.mark.parametrize(
    ("roles", "lends", "kinds"),
    [
        (["source", "target"], True, ["Namespace", "RoleBinding"]),
        (["source"], True, ["Namespace"]),
        (["target"], False, ["Namespace", "RoleBinding"]),
    ],
)
def test_a_cluster_gives_only_the_consent_that_its_roles_need(roles, lends, kinds):
    objects = build_shared_namespace_objects("ml", ["c2"], roles, "mcs-system")

    labels = objects[0]["metadata"]["labels"]
    assert [each["kind"] for each in objects] == kinds
    assert (labels.get("to.multicluster-scheduler/c2") == "all") is lends
    assert labels["from.multicluster-scheduler/c2"] == "enabled"


@pytest.mark.parametrize("name", ["mcs-system", "mcs-system-stand-ins"])
def test_a_namespace_of_mcs_cannot_be_shared(name):
    with pytest.raises(BadSettings, match=f"cannot share the namespace {name}"):
        build_shared_namespace_objects(name, ["c2"], ["source", "target"], "mcs-system")
