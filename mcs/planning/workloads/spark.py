"""The pods that the objects of the Kubeflow Spark operator create.

The operator converts a SparkApplication into Spark settings, from which Spark builds the driver and
the executors. The operator's webhook then adds the fields for which Spark has no setting.

Sources: api/v1beta2/defaults.go, internal/controller/sparkapplication/submission.go and
internal/webhook/sparkpod_defaulter.go in github.com/kubeflow/spark-operator, and
`BasicDriverFeatureStep` in Spark.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from mcs.admission.not_elected import OPT_OUT_VALUES
from mcs.errors import BadQuantity, CannotTell
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.pods.inferred_groups import ELECTED_BY_OWNER
from mcs.kubernetes.pods.pod_groups import SPREAD
from mcs.kubernetes.pods.spark_executors import compute_spark_requests, count_spark_executors
from mcs.planning.workloads.lifecycle import FINISHED_NOTE, is_suspended
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.rules import RuleContext, RuleTable
from mcs.planning.workloads.step_pods import merge_metadata
from mcs.planning.workloads.templates import PodTemplate, build_template
from mcs.quantities import CPU, MEMORY

_GROUP: Final = "sparkoperator.k8s.io"
_KNOWN_SPEC_FIELDS: Final = """arguments batchScheduler batchSchedulerOptions deps driver
    driverIngressOptions driverPodDisruptionBudget dynamicAllocation executor failureRetries
    hadoopConf hadoopConfigMap image imagePullPolicy imagePullSecrets mainApplicationFile mainClass
    memoryOverheadFactor mode monitoring nodeSelector proxyUser pythonVersion restartPolicy
    retryInterval sparkConf sparkConfigMap sparkUIOptions sparkVersion suspend timeToLiveSeconds
    type volumes"""
_KNOWN_ROLE_FIELDS: Final = """affinity annotations configMaps coreLimit coreRequest cores
    deleteOnTermination dnsConfig env envFrom envSecretKeyRefs envVars gpu hostAliases hostNetwork
    image initContainers instances javaOptions kubernetesMaster labels lifecycle memory memoryLimit
    memoryOverhead nodeSelector podName podSecurityContext ports priorityClassName schedulerName
    secrets securityContext serviceAccount serviceAnnotations serviceLabels shareProcessNamespace
    sidecars template terminationGracePeriodSeconds tolerations volumeMounts"""
_DYNAMIC: Final = "spark.dynamicAllocation"
_ACCOUNT: Final = "spark.kubernetes.authenticate.{}.serviceAccountName"
_TEXT_SETTINGS: Final = {
    "coreRequest": "spark.kubernetes.{}.request.cores",
    "memory": "spark.{}.memory",
    "memoryOverhead": "spark.{}.memoryOverhead",
    "serviceAccount": _ACCOUNT,
}
"""For each field of the driver or the executors, the Spark setting that the field replaces."""
_CLAIM_SETTING: Final = re.compile(r"([^.]+)\.options\.claimName")


def _build_settings(spec: Fields) -> dict[str, str]:
    """Return the settings that the operator passes to `spark-submit`."""
    # Spark reserves more memory for applications that do not run in the JVM.
    application = spec.get_text("mainApplicationFile")
    default_factor = "0.4" if application.endswith((".py", ".R", ".r")) else "0.1"
    factor = spec.get_text("memoryOverheadFactor", default_factor)
    settings = {"spark.kubernetes.memoryOverheadFactor": factor, **spec.get_texts("sparkConf")}
    if not application.endswith(".py"):
        settings.pop("spark.executor.pyspark.memory", None)
    for role in ("driver", "executor"):
        fields = spec.get_object(role)
        for key, setting in _TEXT_SETTINGS.items():
            if value := fields.get_text(key):
                settings[setting.format(role)] = value
        for key in ("cores", "instances"):
            if fields.has(key):
                settings[f"spark.{role}.{key}"] = str(fields.get_count(key, 0))
    allocation = spec.get_object("dynamicAllocation")
    if allocation.get_flag("enabled"):
        settings[f"{_DYNAMIC}.enabled"] = "true"
        for key in ("initialExecutors", "minExecutors", "maxExecutors"):
            if allocation.has(key):
                settings[f"{_DYNAMIC}.{key}"] = str(allocation.get_count(key, 0))
    else:
        settings.setdefault("spark.executor.instances", "1")
    return settings


def _select_settings(settings: Mapping[str, str], prefix: str) -> dict[str, str]:
    """Return the settings whose names start with a prefix, without that prefix."""
    return {key.removeprefix(prefix): v for key, v in settings.items() if key.startswith(prefix)}


def _list_containers(fields: Fields, role: str, settings: Mapping[str, str]) -> list[Json]:
    declared = fields.get_object("template").get_object("spec").list_objects("containers")
    name = f"spark-kubernetes-{role}"
    # Spark runs in the container with its own name, or else in the first container.
    main = next(
        (each for each in declared if each.get_text("name") == name),
        declared[0] if declared else Fields({}, fields.title),
    )
    amounts = compute_spark_requests(settings, role)
    requests = {CPU: f"{amounts.pop(CPU)}m", MEMORY: str(amounts.pop(MEMORY))}
    limits = {resource: str(amount) for resource, amount in amounts.items()}
    gpu = fields.get_object("gpu")
    if gpu.get_text("name") and gpu.get_count("quantity", 0):
        limits[gpu.get_text("name")] = str(gpu.get_count("quantity", 0))
    own = main.get_object("resources")
    # Spark and the operator replace the template's limits for CPU and memory, or keep them high
    # enough. These limits do not affect scheduling.
    kept = {
        key: value for key, value in own.get_object("limits").data.items() if key not in requests
    }
    resources = own.data | {
        "requests": own.get_object("requests").data | requests,
        "limits": kept | limits,
    }
    others = [
        each.data for each in (*declared, *fields.list_objects("sidecars")) if each is not main
    ]
    return [{"name": name, **main.data, "resources": resources}, *others]


def _list_volumes(spec: Fields, role: str, settings: Mapping[str, str]) -> list[Json]:
    mounts = spec.get_object(role).list_objects("volumeMounts")
    mounted = {mount.get_text("name") for mount in mounts}
    volumes = [
        each.data for each in spec.list_objects("volumes") if each.get_text("name") in mounted
    ]
    prefix = f"spark.kubernetes.{role}.volumes.persistentVolumeClaim."
    for key, claim in _select_settings(settings, prefix).items():
        if match := _CLAIM_SETTING.fullmatch(key):
            if claim == "OnDemand":
                raise CannotTell(f"Spark creates a claim on demand for each {role}")
            volumes.append({"name": match[1], "persistentVolumeClaim": {"claimName": claim}})
    return volumes


def _build_pod_spec(spec: Fields, role: str, settings: Mapping[str, str]) -> Json:
    fields = spec.get_object(role)
    template = fields.get_object("template").get_object("spec")
    pod = template.data | {
        "restartPolicy": "Never",
        "containers": _list_containers(fields, role, settings),
        "volumes": [each.data for each in template.list_objects("volumes")]
        + _list_volumes(spec, role, settings),
        "nodeSelector": template.get_texts("nodeSelector")
        | _select_settings(settings, "spark.kubernetes.node.selector.")
        | spec.get_texts("nodeSelector")
        | _select_settings(settings, f"spark.kubernetes.{role}.node.selector.")
        | fields.get_texts("nodeSelector"),
    }
    for key in ("initContainers", "tolerations"):
        pod[key] = [each.data for holder in (template, fields) for each in holder.list_objects(key)]
    for key in ("affinity", "hostNetwork", "priorityClassName", "schedulerName"):
        if fields.has(key):
            pod[key] = fields.data[key]
    if scheduler := spec.get_text("batchScheduler"):
        pod["schedulerName"] = scheduler
    # An executor takes its ServiceAccount from its template, its own setting or the driver's.
    account = settings.get(_ACCOUNT.format(role)) or settings.get(_ACCOUNT.format("driver"))
    if account and (role == "driver" or not template.has("serviceAccountName")):
        pod["serviceAccountName"] = account
    return pod


def _build_metadata(
    item: ManifestObject, spec: Fields, role: str, settings: Mapping[str, str]
) -> Json:
    from_settings = {
        "labels": _select_settings(settings, f"spark.kubernetes.{role}.label.")
        | item.metadata.get_texts("labels"),
        "annotations": _select_settings(settings, f"spark.kubernetes.{role}.annotation."),
    }
    fields = spec.get_object(role)
    return merge_metadata(
        fields.get_object("template").get_object("metadata"),
        Fields(dict(from_settings), item.title),
        fields,
        labels={"spark-app-selector": f"spark-{item.uid}", "spark-role": role},
    )


def _list_implied_annotations(driver: Fields) -> dict[str, str]:
    """Return the annotations that the webhook of mcs gives to the executors of an elected driver.

    See `choose_child_annotations`. The prefix of the annotations is configurable, so this function
    recognizes them by their names.
    """
    annotations, implied = driver.get_texts("annotations"), dict[str, str]()
    for key, value in annotations.items():
        prefix, _, name = key.rpartition("/")
        if name == "elect" and value.strip().lower() not in OPT_OUT_VALUES:
            implied[key] = ELECTED_BY_OWNER
            if annotations.get(f"{prefix}/group-placement") == SPREAD:
                implied[f"{prefix}/group-placement"] = SPREAD
    return implied


def _count_executors(settings: Mapping[str, str], context: RuleContext) -> int:
    executors = count_spark_executors(settings)
    if executors < 0:
        raise ValueError("the number of executors is negative")
    if settings.get(f"{_DYNAMIC}.enabled", "").lower() != "true":
        return executors
    counted = "the executors that it starts with" if executors else "the first executor"
    context.notes.append(f"it adds executors as it needs them, but mcs counts only {counted}")
    return max(executors, 1)


def _list_pods(item: ManifestObject, spec: Fields, context: RuleContext) -> Iterator[PodTemplate]:
    if any(is_suspended(each, context, queued=item) for each in (item.spec, spec)):
        return
    context.report_unknown_fields(spec, _KNOWN_SPEC_FIELDS)
    if spec.get_text("mode", "cluster") != "cluster":
        raise CannotTell("in client mode, the driver does not run in a pod of its own")
    settings, implied = _build_settings(spec), Fields({}, item.title)
    for role in ("driver", "executor"):
        context.report_unknown_fields(spec.get_object(role), _KNOWN_ROLE_FIELDS)
        try:
            pods = 1 if role == "driver" else _count_executors(settings, context)
            pod_spec = _build_pod_spec(spec, role, settings)
        except (BadQuantity, ValueError, OverflowError) as error:
            raise spec.build_error(
                role, f"has an invalid amount, or sparkConf has one for it ({error}): correct it"
            ) from error
        own = Fields(_build_metadata(item, spec, role, settings), item.title)
        fields = Fields({"metadata": merge_metadata(implied, own), "spec": pod_spec}, item.title)
        yield build_template(item, fields, pods, role=role)
        implied = Fields({"annotations": _list_implied_annotations(own)}, item.title)


def _expand_application(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    state = item.get_object("status").get_object("applicationState").get_text("state")
    if state in {"COMPLETED", "FAILED"}:
        context.notes.append(FINISHED_NOTE)
    else:
        yield from _list_pods(item, item.spec, context)


def _expand_schedule(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    return _list_pods(item, item.spec.get_object("template", required=True), context)


RULES: Final[RuleTable] = {
    (_GROUP, "SparkApplication"): _expand_application,
    (_GROUP, "ScheduledSparkApplication"): _expand_schedule,
}
