import pytest

from mcs.events.constraints import Dependency
from mcs.kubernetes.objects.dependencies import (
    list_pod_dependencies,
    select_dependencies_required_in_target,
)

CA = "kube-root-ca.crt"


def found(**spec):
    return [(item.kind, item.name) for item in list_pod_dependencies(spec)]


def env(ref, **named):
    return [{"name": "V", "valueFrom": {ref: named}}]


@pytest.mark.parametrize("kind", ["containers", "initContainers", "ephemeralContainers"])
@pytest.mark.parametrize(
    ("container", "expected"),
    [
        ({"env": env("configMapKeyRef", name="m", key="k")}, ("ConfigMap", "m")),
        ({"env": env("secretKeyRef", name="s", key="k")}, ("Secret", "s")),
        ({"envFrom": [{"configMapRef": {"name": "m"}}]}, ("ConfigMap", "m")),
        ({"envFrom": [{"prefix": "P", "secretRef": {"name": "s"}}]}, ("Secret", "s")),
    ],
)
def test_config_maps_and_secrets_used_by_environment_variables_are_dependencies_of_the_pod(
    kind, container, expected
):
    assert found(**{kind: [{"name": "c"}, container]}) == [expected]


@pytest.mark.parametrize(
    ("volume", "expected"),
    [
        ({"configMap": {"name": "m"}}, ("ConfigMap", "m")),
        ({"secret": {"secretName": "s"}}, ("Secret", "s")),
        ({"projected": {"sources": [{"configMap": {"name": "m"}}]}}, ("ConfigMap", "m")),
        ({"projected": {"sources": [{"secret": {"name": "s"}}]}}, ("Secret", "s")),
        ({"azureFile": {"secretName": "s"}}, ("Secret", "s")),
        *[
            ({driver: {"secretRef": {"name": "s"}}}, ("Secret", "s"))
            for driver in ("cephfs", "cinder", "flexVolume", "iscsi", "rbd", "scaleIO", "storageos")
        ],
    ],
)
def test_objects_that_volumes_refer_to_are_dependencies_of_the_pod(volume, expected):
    assert found(volumes=[{"name": "v", **volume}, {"name": "w", "emptyDir": {}}]) == [expected]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"serviceAccountName": "build"}, [("ServiceAccount", "build")]),
        ({"serviceAccountName": "default"}, []),
        ({"priorityClassName": "high"}, [("PriorityClass", "high")]),
        ({"runtimeClassName": "gvisor"}, [("RuntimeClass", "gvisor")]),
        ({"resourceClaims": [{"name": "a", "resourceClaimName": "g"}]}, [("ResourceClaim", "g")]),
        (
            {"resourceClaims": [{"name": "a", "resourceClaimTemplateName": "g"}]},
            [("ResourceClaimTemplate", "g")],
        ),
        (
            {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]},
            [("PersistentVolumeClaim", "data")],
        ),
        (
            {"volumes": [{"csi": {"driver": "d", "nodePublishSecretRef": {"name": "s"}}}]},
            [("CSIDriver", "d"), ("Secret", "s")],
        ),
        ({"volumes": [{"projected": {"sources": [{"configMap": {"name": CA}}]}}]}, []),
        (
            {"volumes": [{"projected": {"sources": [{"clusterTrustBundle": {"name": "b"}}]}}]},
            [("ClusterTrustBundle", "b")],
        ),
    ],
)
def test_service_accounts_and_other_objects_named_in_the_pod_spec_are_dependencies_of_the_pod(
    spec, expected
):
    assert found(**spec) == expected


def test_the_class_and_data_source_of_an_ephemeral_volume_are_dependencies():
    source = {"kind": "VolumeSnapshot", "name": "monday"}
    claim = {"storageClassName": "fast", "dataSource": source, "dataSourceRef": source}
    volume = {"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}

    assert found(volumes=[volume]) == [("StorageClass", "fast"), ("VolumeSnapshot", "monday")]


def test_a_dependency_is_optional_only_if_every_reference_to_it_is():
    spec = {
        "containers": [
            {"env": env("secretKeyRef", name="s", key="k", optional=True)},
            {"envFrom": [{"configMapRef": {"name": "m", "optional": True}}]},
        ],
        "volumes": [{"name": "v", "secret": {"secretName": "s"}}],
    }

    seen = {item.name: item.optional for item in list_pod_dependencies(spec)}

    assert seen == {"s": False, "m": True}


def test_a_target_need_not_have_optional_dependencies_or_objects_that_mcs_copies():
    each = [Dependency(kind=kind, name="x") for kind in ("ConfigMap", "Secret", "ServiceAccount")]
    spare = Dependency(kind="ClusterTrustBundle", name="x", optional=True)

    assert select_dependencies_required_in_target([*each, spare]) == (each[2],)


def test_image_pull_secrets_are_dependencies():
    assert found(imagePullSecrets=[{"name": "registry"}, {}]) == [("Secret", "registry")]


def test_dependencies_contain_only_names_and_are_unique_and_sorted():
    spec = {
        "imagePullSecrets": [{"name": "z"}, {"name": "a"}],
        "containers": [
            {"envFrom": [{"secretRef": {"name": "z"}}, {"configMapRef": {"name": "z"}}]}
        ],
    }

    assert list_pod_dependencies(spec) == (
        Dependency(kind="ConfigMap", name="z"),
        Dependency(kind="Secret", name="a", optional=True),
        Dependency(kind="Secret", name="z"),
    )


def test_repeated_references_to_a_resource_claim_template_are_separate_dependencies():
    claims = [{"name": name, "resourceClaimTemplateName": "gpu"} for name in "ab"]

    assert found(resourceClaims=claims) == 2 * [("ResourceClaimTemplate", "gpu")]


def test_token_and_downward_api_projections_are_not_dependencies():
    sources = [{"serviceAccountToken": {"path": "token"}}, {"downwardAPI": {"items": []}}]

    assert found(volumes=[{"name": "v", "projected": {"sources": sources}}]) == []
