"""Dagster and Prefect run in the source, and the Jobs that they launch run in another cluster."""

import json

import pytest

from tests.containers.python import with_python
from tests.containers.served_pods import KEYS, PODS, build_service, get_ready_condition
from tests.controllers.relayed import wait_for
from tests.controllers.reproductions import build_account, build_container, build_object
from tools.installation import postgresql
from tools.installation.python_tools import locate_python

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("containerd", "coredns")]

LIMIT_S = 600
REMOTE = {KEYS.elect_annotation: "", KEYS.clustername_annotation: "target"}
RULES = {kind: ["*"] for kind in ("jobs.batch", "jobs/status.batch", "pods", "pods/log", "events")}
DAGSTER_JOB = """
import dagster, dagster_k8s

@dagster.op
def step(context):
    context.log.info(f"the answer is {6 * 7}")

@dagster.job(executor_def=dagster_k8s.k8s_job_executor)
def report():
    step()
"""
PREFECT_FLOW = """
from prefect import flow, task
from prefect.variables import Variable

@task
def multiply():
    return 6 * 7

@flow
def report():
    Variable.set("answer", multiply())
"""
PREFECT_LAUNCHER = """
import asyncio, json, prefect
from prefect.client.schemas.actions import WorkPoolCreate
from prefect.deployments import run_deployment
from prefect.variables import Variable
from prefect_kubernetes.worker import KubernetesWorker

async def main():
    template, pod = KubernetesWorker.get_default_base_job_template(), json.load(open("pod.json"))
    default = template["job_configuration"]["job_manifest"]["spec"]["template"]
    default["metadata"], default["spec"]["volumes"] = pod["metadata"], pod["spec"]["volumes"]
    [container] = pod["spec"]["containers"]
    default["spec"]["containers"][0]["volumeMounts"] = container["volumeMounts"]
    variables = {"env": {each["name"]: each["value"] for each in container["env"]}}
    async with prefect.get_client() as client:
        pool = WorkPoolCreate(name="pool", type="kubernetes", base_job_template=template)
        await client.create_work_pool(pool)
        deployment = await client.create_deployment(
            await client.create_flow_from_name("report"), "remote", work_pool_name="pool",
            entrypoint="flows.py:report", job_variables=variables,
            pull_steps=[{"prefect.deployments.steps.set_working_directory": {"directory": "/app"}}],
        )
    worker = asyncio.create_task(KubernetesWorker("pool").start())
    run = await run_deployment(deployment)
    print("result:", run.state_name, await Variable.get("answer"), flush=True)
    worker.cancel()

asyncio.run(main())
"""


def build_spec(tool, script, *folders, **variables):
    """Build a pod spec that runs a script with Dagster or Prefect installed."""
    container = build_container(
        script,
        env=[{"name": name, "value": value} for name, value in variables.items()],
        volumeMounts=[{"name": "app", "mountPath": "/app"}],
        workingDir="/app",
    )
    spec = {
        "serviceAccountName": tool,
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
        "volumes": [{"name": "app", "configMap": {"name": tool}}],
    }
    folders = str(locate_python(tool).parents[1]), "/usr/share/zoneinfo", *folders
    return with_python(spec, *folders)


async def start_server(federation, tool, files, spec, port):
    """Start a server pod with a Service, a ServiceAccount and a ConfigMap that holds `files`."""
    pod = build_object("Pod", name := f"{tool}-server", spec=spec)
    pod["metadata"]["labels"] = {"app": name}
    spec["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": port}, "periodSeconds": 2}
    settings = [*build_account(tool, RULES), build_object("ConfigMap", tool, data=files)]
    await federation.planes["source"].apply([*settings, build_service(name, port), pod])
    await wait_for(
        federation,
        f"{PODS}/{name}",
        lambda found: get_ready_condition(found).get("status") == "True",
        LIMIT_S,
    )


async def launch(federation, tool, spec, selector):
    """Run a local pod to its end, and return its log and the nodes of the pods that it launched."""
    source = federation.planes["source"]
    await source.apply(build_object("Pod", tool, spec=spec))
    await wait_for(
        federation,
        f"{PODS}/{tool}",
        lambda pod: pod["status"]["phase"] in ("Succeeded", "Failed"),
        LIMIT_S,
    )
    pods = await source.api.items(f"{PODS}?labelSelector={selector}")
    await source.kubectl("delete", "pod", f"{tool}-server")
    return await source.kubectl("logs", tool), [pod["spec"]["nodeName"] for pod in pods]


@pytest.mark.needs("dagster", "postgresql")
async def test_a_remote_run_of_dagster_launches_a_remote_step(relayed):
    folders = str(postgresql.locate()), *postgresql.SHARED_FOLDERS
    query = "psql -At -h dagster-server -U app postgres -c"
    script = f"""
        cp dagster.yaml /tmp && dagster job launch -f /app/jobs.py -j report
        until {query} "select 'status', status from runs" | grep -E 'SUCCESS|FAILURE'
        do sleep 3; done
        {query} 'select event from event_logs'
    """
    spec = build_spec("dagster", script, *folders, DAGSTER_HOME="/tmp")
    [container] = spec["containers"]
    launcher = {
        "service_account_name": "dagster",
        "job_image": "shell",
        "instance_config_map": "dagster",
        "dagster_home": "/tmp",
        "volumes": spec["volumes"],
        "volume_mounts": container["volumeMounts"],
        "env_vars": [f"{each['name']}={each['value']}" for each in container["env"]],
        "run_k8s_config": {"pod_template_spec_metadata": {"annotations": REMOTE}},
    }
    instance = {
        "telemetry": {"enabled": False},
        "storage": {
            "postgres": {"postgres_url": "postgresql+psycopg2://app@dagster-server/postgres"}
        },
        "run_coordinator": {
            "module": "dagster.core.run_coordinator",
            "class": "DefaultRunCoordinator",
        },
        "run_launcher": {"module": "dagster_k8s", "class": "K8sRunLauncher", "config": launcher},
    }
    database = build_spec("dagster", postgresql.START_SCRIPT, *folders)
    database["securityContext"] = {"runAsUser": 65534}
    files = {"jobs.py": DAGSTER_JOB, "dagster.yaml": json.dumps(instance)}
    await start_server(relayed, "dagster", files, database, 5432)

    log, nodes = await launch(relayed, "dagster", spec, "dagster/run-id")

    assert "status|SUCCESS" in log, log
    assert "the answer is 42" in log
    assert nodes == ["mcs-target"] * 2


@pytest.mark.needs("prefect")
async def test_a_worker_of_prefect_runs_a_flow_in_another_cluster(relayed):
    offline = {"PREFECT_SERVER_ANALYTICS_ENABLED": "false", "DO_NOT_TRACK": "1"}
    server = build_spec("prefect", "prefect server start --host 0.0.0.0 --no-ui", **offline)
    spec = build_spec(
        "prefect",
        "python launch.py",
        PREFECT_API_URL="http://prefect-server:4200/api",
        PREFECT_INTEGRATIONS_KUBERNETES_OBSERVER_NAMESPACES="default",
        **offline,
    )
    pod = json.dumps({"metadata": {"annotations": REMOTE}, "spec": spec})
    files = {"flows.py": PREFECT_FLOW, "launch.py": PREFECT_LAUNCHER, "pod.json": pod}
    await start_server(relayed, "prefect", files, server, 4200)

    log, nodes = await launch(relayed, "prefect", spec, "prefect.io/flow-run-id")

    assert "result: Completed 42" in log, log
    assert nodes == ["mcs-target"]
