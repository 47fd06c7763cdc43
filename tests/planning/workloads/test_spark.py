"""Tests of the driver and the executors that the Spark operator creates."""

import pytest

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.workflow_manifests import (
    ELECT,
    GPU,
    MIB,
    build_object,
    find_pods,
    is_elected,
    list_claims,
    list_stages,
    list_stages_and_reasons,
    observe,
)


def application(spec, kind="SparkApplication"):
    """Return an object of the Spark operator."""
    return build_object("sparkoperator.k8s.io/v1beta2", kind, f"{{{spec}}}")


@pytest.mark.parametrize(
    ("spec", "millicores", "mebibytes"),
    [
        ("", 1000, 1024 + 384),
        ("ROLE: {cores: 4, memory: 10g}", 4000, 10240 + 1024),
        ("ROLE: {cores: 4, coreRequest: 500m, memory: 512m, memoryOverhead: 1g}", 500, 1536),
        ("ROLE: {memory: 10g}, mainApplicationFile: a.py", 1000, 10240 + 4096),
        (
            "ROLE: {memory: 10g}, mainApplicationFile: a.py, memoryOverheadFactor: '0.2'",
            1000,
            12288,
        ),
        ("ROLE: {cores: 2}, sparkConf: {spark.ROLE.cores: '8', spark.ROLE.memory: 2g}", 2000, 2432),
    ],
)
@pytest.mark.parametrize("role", ["driver", "executor"])
def test_requests_follow_the_cores_the_memory_and_its_overhead(role, spec, millicores, mebibytes):
    pod = find_pods(application(spec.replace("ROLE", role)))[role]
    assert observe(pod).requests == {"cpu": millicores, "memory": mebibytes * MIB}


def test_only_the_executors_of_a_python_application_get_pyspark_memory():
    settings = "sparkConf: {spark.executor.pyspark.memory: 1g}, memoryOverheadFactor: '0.1'"
    for file, extra in (("a.py", 1024), ("a.jar", 0)):
        pods = find_pods(application(f"{settings}, mainApplicationFile: {file}"))
        memory = {role: observe(pod).requests["memory"] // MIB for role, pod in pods.items()}
        assert memory == {"driver": 1408, "executor": 1408 + extra}


def test_gpus_come_from_the_gpu_field_or_from_the_settings():
    pods = find_pods(
        application(f"""executor: {{gpu: {{name: {GPU}, quantity: 4}}}}, sparkConf: {{
        spark.driver.resource.gpu.amount: '1', spark.driver.resource.gpu.vendor: nvidia.com}}""")
    )
    assert {role: observe(pod).requests[GPU] for role, pod in pods.items()} == {
        "driver": 1,
        "executor": 4,
    }


@pytest.mark.parametrize(
    ("spec", "executors"),
    [
        ("", 1),
        ("executor: {instances: 7}", 7),
        ("sparkConf: {spark.executor.instances: '5'}", 5),
        (
            "dynamicAllocation: {enabled: true, minExecutors: 2, initialExecutors: 3}",
            3,
        ),
        ("dynamicAllocation: {enabled: true}", 1),
        ("dynamicAllocation: {enabled: false, minExecutors: 4}", 1),
    ],
)
def test_the_driver_runs_together_with_the_initial_executors(spec, executors):
    expected = [{"driver": 1, "executor": executors}]
    assert list_stages(application(spec)) == expected
    assert (
        list_stages(application(f"template: {{{spec}}}", "ScheduledSparkApplication")) == expected
    )


def test_executors_follow_an_elected_driver_in_one_group():
    pods = find_pods(application(f"driver: {{annotations: {{{ELECT}: ''}}}}"))
    assert is_elected(pods["executor"])
    assert observe(pods["executor"]).group.name == observe(pods["driver"]).group.name
    assert not is_elected(find_pods(application(""))["executor"])


def test_templates_sidecars_selectors_and_mounted_volumes_are_applied():
    pods = find_pods(
        application("""
        nodeSelector: {os: linux},
        volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
        driver: {serviceAccount: spark},
        executor: {
          nodeSelector: {pool: big}, volumeMounts: [{name: data, mountPath: /d}],
          sidecars: [{name: log, image: i, resources: {requests: {cpu: 100m}}}],
          template: {spec: {priorityClassName: low, containers: [
            {name: spark-kubernetes-executor,
             resources: {requests: {cpu: 9, ephemeral-storage: 5}}}]}}}
        """)
    )
    executor = pods["executor"]
    assert observe(executor).requests == {"cpu": 1100, "memory": 1408 * MIB, "ephemeral-storage": 5}
    fields = [
        executor.spec[key] for key in ("nodeSelector", "priorityClassName", "serviceAccountName")
    ]
    assert fields == [{"os": "linux", "pool": "big"}, "low", "spark"]
    assert (list_claims(executor), list_claims(pods["driver"])) == (["data"], [])


@pytest.mark.parametrize(
    "spec",
    [
        "mode: client",
        """sparkConf: {
        spark.kubernetes.executor.volumes.persistentVolumeClaim.d.options.claimName: OnDemand}""",
    ],
)
def test_client_mode_and_claims_on_demand_are_reported(spec):
    stages, reasons = list_stages_and_reasons(application(spec))
    assert (stages, len(reasons)) == ([], 1)


def test_a_kubernetes_unit_in_a_memory_size_is_refused():
    with pytest.raises(BadManifest, match="'4Gi' is not a size such as 512m"):
        find_workloads([application("executor: {memory: 4Gi}")])
