"""Names of clusters, made from those of their contexts."""

import pytest

from mcs.errors import BadName, BadSettings
from mcs.install.sites import agreed_name, name_of, split


@pytest.mark.parametrize(
    ("context", "name"),
    [
        ("kind-c1", "kind-c1"),
        ("gke_my-project_europe-west1_Prod", "gke-my-project-europe-west1-prod"),
        ("ann@c1.eu-west-1.eksctl.io", "ann-c1-eu-west-1-eksctl-io"),
        (f"arn:aws:eks:eu-west-1:{'1' * 60}:cluster/gpu", f"{'1' * 47}-cluster-gpu"),
    ],
)
def test_a_contexts_name_becomes_one_of_a_cluster(context, name):
    assert name_of(context) == name


def test_a_context_without_letters_needs_a_name():
    with pytest.raises(BadName, match=r"use NAME=\*\*\*"):
        name_of("***")


def test_a_name_may_be_given():
    assert split("gpu=arn:aws:eks:1:cluster/g") == ("gpu", "arn:aws:eks:1:cluster/g")
    assert split("kind-c1") == ("", "kind-c1")


def test_an_installed_cluster_keeps_its_name():
    assert agreed_name("", "old", "kind-c1") == "old"
    assert agreed_name("old", "old", "kind-c1") == "old"
    assert agreed_name("new", "", "kind-c1") == "new"
    with pytest.raises(BadSettings, match="mcs uninstall kind-c1"):
        agreed_name("new", "old", "kind-c1")
