"""References to ConfigMaps and Secrets are redirected to their copies in a target."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mcs.events.constraints import Dependency
from mcs.kubernetes.objects.copies import (
    decode_copies_annotation,
    encode_copies_annotation,
    make_copy_name,
    redirect_spec_to_copied_objects,
    restore_names_of_copied_objects,
)
from mcs.kubernetes.objects.dependencies import list_pod_dependencies
from mcs.names import Keys

KEYS = Keys()
DRIVERS = ("cephfs", "cinder", "flexVolume", "iscsi", "rbd", "scaleIO", "storageos")
REFERENCES = {
    "a variable of a ConfigMap": lambda name: {
        "containers": [{"env": [{"valueFrom": {"configMapKeyRef": {"name": name, "key": "k"}}}]}]
    },
    "a variable of a Secret": lambda name: {
        "initContainers": [{"env": [{"valueFrom": {"secretKeyRef": {"name": name, "key": "k"}}}]}]
    },
    "all variables of a ConfigMap": lambda name: {
        "containers": [{"name": "other"}, {"envFrom": [{"configMapRef": {"name": name}}]}]
    },
    "all variables of a Secret": lambda name: {
        "containers": [{"envFrom": [{"prefix": "P_", "secretRef": {"name": name}}]}]
    },
    "a volume of a ConfigMap": lambda name: {"volumes": [{"configMap": {"name": name}}]},
    "a volume of a Secret": lambda name: {"volumes": [{"secret": {"secretName": name}}]},
    "a projected ConfigMap": lambda name: {
        "volumes": [{"projected": {"sources": [{"configMap": {"name": name}}]}}]
    },
    "a projected Secret": lambda name: {
        "volumes": [{"projected": {"sources": [{"downwardAPI": {}}, {"secret": {"name": name}}]}}]
    },
    "a CSI driver": lambda name: {"volumes": [{"csi": {"nodePublishSecretRef": {"name": name}}}]},
    "azureFile": lambda name: {"volumes": [{"azureFile": {"secretName": name}}]},
    **{
        driver: lambda name, driver=driver: {"volumes": [{driver: {"secretRef": {"name": name}}}]}
        for driver in DRIVERS
    },
    "a claim template": lambda name: {
        "resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": name}]
    },
    "a registry": lambda name: {"imagePullSecrets": [{"name": name}]},
}


@pytest.mark.parametrize("reference", REFERENCES.values(), ids=REFERENCES)
def test_references_to_config_maps_and_secrets_are_rewritten_to_the_names_of_their_copies(
    reference,
):
    spec = reference("app")
    before = json.dumps(spec)

    copied, (named,) = redirect_spec_to_copied_objects(spec, "c1")

    assert copied == reference(make_copy_name("c1", "app"))
    assert json.dumps(spec) == before, "manifests are shared"
    (known,) = list_pod_dependencies(spec)
    assert (named.kind, named.name) == (known.kind, known.name)


@pytest.mark.parametrize(
    ("spec", "optional"),
    [
        ({"volumes": [{"configMap": {"name": "a"}}]}, False),
        ({"volumes": [{"configMap": {"name": "a", "optional": True}}]}, True),
        (
            {
                "volumes": [{"configMap": {"name": "a", "optional": True}}],
                "containers": [{"envFrom": [{"configMapRef": {"name": "a"}}]}],
            },
            False,
        ),
        ({"imagePullSecrets": [{"name": "a"}]}, True),
    ],
)
def test_a_copied_object_is_optional_only_if_all_references_to_it_are_optional(spec, optional):
    _, (named,) = redirect_spec_to_copied_objects(spec, "c1")

    assert named.optional is optional


def test_the_root_ca_config_map_is_not_copied():
    sources = [
        {"configMap": {"name": "kube-root-ca.crt"}},
        {"secret": {"name": "kube-root-ca.crt"}},
    ]
    copied, named = redirect_spec_to_copied_objects(
        {"volumes": [{"projected": {"sources": sources}}]}, "c1"
    )

    assert named == (Dependency(kind="Secret", name="kube-root-ca.crt"),)
    assert copied["volumes"][0]["projected"]["sources"][0] == sources[0]


@given(
    st.recursive(
        st.none() | st.text() | st.integers(),
        lambda inner: (
            st.lists(inner)
            | st.dictionaries(
                st.sampled_from(
                    [
                        "containers",
                        "env",
                        "valueFrom",
                        "secretKeyRef",
                        "volumes",
                        "projected",
                        "sources",
                        "secret",
                        "secretName",
                        "name",
                        "optional",
                        "imagePullSecrets",
                    ]
                ),
                inner,
            )
        ),
        max_leaves=20,
    )
)
def test_rewriting_references_to_copies_raises_no_error_for_a_malformed_pod_spec(value):
    redirect_spec_to_copied_objects(
        {"containers": value, "volumes": value, "imagePullSecrets": value}, "c1"
    )


@given(st.text(min_size=1), st.sampled_from(["c1", "a" * 59]))
def test_copies_have_valid_names(name, source):
    copied = make_copy_name(source, name)

    assert len(copied) <= 253
    assert copied.startswith(source)
    assert set(copied) <= set("abcdefghijklmnopqrstuvwxyz0123456789.-")
    assert copied[-1].isalnum()


def test_copies_of_different_objects_and_sources_have_different_names():
    pairs = [("a", "b-c"), ("a-b", "c"), ("a", "b.c"), ("a", "x" * 253), ("a", "x" * 252 + "y")]

    assert len({make_copy_name(*pair) for pair in pairs}) == len(pairs)


@pytest.mark.parametrize("text", ["", "{", "[1]", '[{"kind": "Secret"}]', "[" * 10_000, "\ud800"])
def test_an_invalid_copies_annotation_lists_no_objects(text):
    assert not decode_copies_annotation(text)
    assert (decode_copies_annotation(text) is None) is bool(text)


def test_the_copies_annotation_survives_encoding_and_decoding():
    named = (Dependency(kind="Secret", name='a b"', optional=True),)

    assert decode_copies_annotation(encode_copies_annotation(named)) == named


def test_delegate_status_messages_show_the_original_names_of_copied_secrets():
    named = encode_copies_annotation(
        (Dependency(kind="Secret", name="login"), Dependency(kind="Secret", name='a"b'))
    )
    text = json.dumps(
        [f"no key x in Secret {make_copy_name('c1', name)}" for name in ("login", 'a"b')]
    )

    shown = restore_names_of_copied_objects(
        text, {KEYS.copies_annotation: named}, {KEYS.source_label: "c1"}, KEYS
    )

    assert json.loads(shown) == ["no key x in Secret login", 'no key x in Secret a"b']
