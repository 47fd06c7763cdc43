"""Tests of the go.mod that replaces Kubernetes staging modules with their published versions."""

import pytest

from tools.installation.kubernetes_module import generate_go_mod

UPSTREAM = """module k8s.io/kubernetes

go 1.26.0

replace (
	k8s.io/api => ./staging/src/k8s.io/api
	k8s.io/client-go => ./staging/src/k8s.io/client-go
)
"""


def test_the_generated_go_mod_replaces_kubernetes_staging_modules_with_published_versions():
    text = generate_go_mod("v1.36.3", UPSTREAM)
    assert "\tk8s.io/api => k8s.io/api v0.36.3\n" in text
    assert "\tk8s.io/client-go => k8s.io/client-go v0.36.3\n" in text
    assert "require k8s.io/kubernetes v1.36.3\n" in text
    assert "\ngo 1.26.0\n" in text


def test_an_upstream_go_mod_without_staging_modules_is_rejected():
    with pytest.raises(ValueError, match="has no staging modules"):
        generate_go_mod("v1.99.0", "module k8s.io/kubernetes\n")
