"""Tests for deriving cluster names from kubeconfig contexts."""

import pytest

from mcs.errors import BadName, BadSettings
from mcs.install.sites import derive_cluster_name, parse_cluster_argument, resolve_cluster_name


@pytest.mark.parametrize(
    ("context", "name"),
    [
        ("kind-c1", "kind-c1"),
        ("gke_my-project_europe-west1_Prod", "gke-my-project-europe-west1-prod"),
        ("ann@c1.eu-west-1.eksctl.io", "ann-c1-eu-west-1-eksctl-io"),
        (f"arn:aws:eks:eu-west-1:{'1' * 60}:cluster/gpu", f"{'1' * 47}-cluster-gpu"),
    ],
)
def test_a_cluster_name_is_derived_from_the_context_name(context, name):
    assert derive_cluster_name(context) == name


def test_a_context_without_letters_needs_an_explicit_cluster_name():
    with pytest.raises(BadName, match=r"use NAME=\*\*\*"):
        derive_cluster_name("***")


def test_a_cluster_argument_may_include_an_explicit_name():
    assert parse_cluster_argument("gpu=arn:aws:eks:1:cluster/g") == (
        "gpu",
        "arn:aws:eks:1:cluster/g",
    )
    assert parse_cluster_argument("kind-c1") == ("", "kind-c1")


def test_reinstalling_mcs_cannot_change_the_name_of_a_cluster():
    assert resolve_cluster_name("", "old", "kind-c1") == "old"
    assert resolve_cluster_name("old", "old", "kind-c1") == "old"
    assert resolve_cluster_name("new", "", "kind-c1") == "new"
    with pytest.raises(BadSettings, match="mcs uninstall kind-c1"):
        resolve_cluster_name("new", "old", "kind-c1")
