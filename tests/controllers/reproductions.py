"""Reproductions of public workloads whose real programs the tests cannot run.

Each function in `WORKLOADS` returns the objects of one workload, in the order in which the tool
creates them. ServiceAccounts, Service names, ports, volumes and API calls follow the tool's own
manifests and source. The programs are shell scripts that use `reproduction_tool.sh`, and that fail
unless every call gives the expected result. See docs/workloads/compatibility.md.
"""

from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, STORAGE_LABELS, TARGET_LABELS, Keys
from tests.containers.volumes import build_claim

IMAGE = "tool"
TARGET = "target"
ELECTED = {Keys().elect_annotation: ""}
WORKLOADS = {}


def workload(function):
    WORKLOADS[function.__name__.removeprefix("build_").replace("_", "-")] = function
    return function


def build_object(kind, name, api="v1", **fields):
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}


def in_namespace(name, *objects, consent=None, elect=None, volumes=False):
    """Return a namespace with the given consents and `elect` label, followed by its objects."""
    labels = {NAMESPACE_LABEL: NAMESPACE_ENABLED}
    labels |= {TARGET_LABELS + TARGET: consent} if consent else {}
    labels |= {Keys().elect_annotation: elect} if elect else {}
    labels |= {STORAGE_LABELS + TARGET: "enabled"} if volumes else {}
    namespace = build_object("Namespace", name)
    namespace["metadata"]["labels"] = labels
    return [
        namespace,
        *({**each, "metadata": {**each["metadata"], "namespace": name}} for each in objects),
    ]


def build_account(name, rules=None):
    """Return a ServiceAccount, and a Role with the verbs for each `resource.group` in `rules`."""
    account = build_object("ServiceAccount", name)
    if not rules:
        return [account]
    api = "rbac.authorization.k8s.io/v1"
    listed = [
        {"apiGroups": [key.partition(".")[2]], "resources": [key.partition(".")[0]], "verbs": verbs}
        for key, verbs in rules.items()
    ]
    binding = {
        "roleRef": {"kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name}],
    }
    return [
        account,
        build_object("Role", name, api, rules=listed),
        build_object("RoleBinding", name, api, **binding),
    ]


def build_container(script, name="main", **fields):
    return {"name": name, "image": IMAGE, "command": ["sh", "-exc", script], **fields}


def build_job(name, *containers, annotations=ELECTED, **spec):
    """Return a Job that does not retry, so that the first connection of its pod must work."""
    template = {
        "metadata": {"annotations": annotations or {}},
        "spec": {"restartPolicy": "Never", "containers": list(containers), **spec},
    }
    return build_object("Job", name, "batch/v1", spec={"backoffLimit": 0, "template": template})


def build_deployment(name, container, *, annotations=None, replicas=1, **spec):
    template = {
        "metadata": {"labels": {"app": name}, "annotations": annotations or {}},
        "spec": {"containers": [container], **spec},
    }
    fields = {
        "replicas": replicas,
        "selector": {"matchLabels": {"app": name}},
        "template": template,
    }
    return build_object("Deployment", name, "apps/v1", spec=fields)


def build_service(name, port, target_port=None, app=None, **spec):
    ports = [{"port": port, "targetPort": target_port or port}]
    selector = {"app": app or name}
    return build_object("Service", name, spec={"selector": selector, "ports": ports, **spec})


def build_listener(script, port):
    probe = {"tcpSocket": {"port": port}, "periodSeconds": 2}
    return build_container(script, ports=[{"containerPort": port}], readinessProbe=probe)


def build_server(name, port, script=None, **options):
    """Return a Deployment and then its Service. By default, it serves its own name over HTTP."""
    container = build_listener(script or f"tool serve {port} 'echo {name}'", port)
    return [build_deployment(name, container, **options), build_service(name, port)]


def build_secret_variable(variable, secret, key):
    return {"name": variable, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}


def build_field_variable(variable, path):
    return {"name": variable, "valueFrom": {"fieldRef": {"fieldPath": path}}}


@workload
def build_kubeflow_pipelines():
    """A step reads its settings and its own pod from the API, and calls three Services."""
    # The ConfigMap must override a variable that is set for the Service metadata-grpc-service.
    metadata = {
        "METADATA_GRPC_SERVICE_HOST": "metadata-grpc-service",
        "METADATA_GRPC_SERVICE_PORT": "8080",
    }
    script = """
        test -e /kfp-launcher/launch
        api=/api/v1/namespaces/$(cat /var/run/secrets/kubernetes.io/serviceaccount/namespace)
        tool api $api/configmaps/kfp-launcher | grep minio://mlpipeline/v2/artifacts
        tool api $api/secrets/mlpipeline-minio-artifact | grep accesskey
        tool api $api/pods/$KFP_POD_NAME | grep "uid.*$KFP_POD_UID"
        test "$(cat /etc/hostname)" = "$KFP_POD_NAME"
        tool expect $METADATA_GRPC_SERVICE_HOST:$METADATA_GRPC_SERVICE_PORT metadata-grpc-service
        tool expect http://$MINIO_SERVICE_SERVICE_HOST:$MINIO_SERVICE_SERVICE_PORT minio-service
        tool expect http://minio-service.kubeflow:9000 minio-service
    """
    mounts = [{"name": "kfp-launcher", "mountPath": "/kfp-launcher"}]
    step = build_container(
        script,
        env=[
            build_field_variable("KFP_POD_NAME", "metadata.name"),
            build_field_variable("KFP_POD_UID", "metadata.uid"),
        ],
        envFrom=[{"configMapRef": {"name": "metadata-grpc-configmap", "optional": True}}],
        volumeMounts=mounts,
    )
    launcher = build_container("touch /kfp-launcher/launch", "kfp-launcher", volumeMounts=mounts)
    root = {"defaultPipelineRoot": "minio://mlpipeline/v2/artifacts"}
    return in_namespace(
        "kubeflow",
        *build_account(
            "pipeline-runner", {key: ["get"] for key in ("configmaps", "secrets", "pods")}
        ),
        build_object("ConfigMap", "kfp-launcher", data=root),
        build_object("ConfigMap", "metadata-grpc-configmap", data=metadata),
        build_object("Secret", "mlpipeline-minio-artifact", stringData={"accesskey": "minio"}),
        *build_server("minio-service", 9000),
        *build_server("metadata-grpc-service", 8080),
        build_job(
            "step",
            step,
            annotations=None,
            serviceAccountName="pipeline-runner",
            initContainers=[launcher],
            volumes=[{"name": "kfp-launcher", "emptyDir": {}}],
        ),
        consent="all",
        elect="jobs",
    )


@workload
def build_flyte_sandbox():
    """A task in a namespace that Flyte has just created calls Services in Flyte's namespace."""
    task = build_container(
        """
        tool expect $FLYTE_AWS_ENDPOINT flyte-sandbox-minio
        tool expect http://flyte-sandbox-http.flyte:8090 flyte-sandbox-http
        """,
        env=[{"name": "FLYTE_AWS_ENDPOINT", "value": "http://flyte-sandbox-minio.flyte:9000"}],
    )
    servers = *build_server("flyte-sandbox-minio", 9000), *build_server("flyte-sandbox-http", 8090)
    return [
        *in_namespace("flyte", *servers, consent="services"),
        *in_namespace(
            "flytesnacks-development",
            build_job("task", task, annotations=None),
            consent="services",
            elect="jobs",
        ),
    ]


AZURE_AUDIENCE = "api://AzureADTokenExchange"


@workload
def build_flyte_on_aks():
    """A task has the token volume that Azure's webhook adds, and prints the token."""
    folder, file = "/var/run/secrets/azure/tokens", "azure-identity-token"
    token = {"audience": AZURE_AUDIENCE, "expirationSeconds": 3600, "path": file}
    task = build_container(
        "set +x; echo token: $(cat $AZURE_FEDERATED_TOKEN_FILE)",
        env=[{"name": "AZURE_FEDERATED_TOKEN_FILE", "value": f"{folder}/{file}"}],
        volumeMounts=[{"name": file, "mountPath": folder, "readOnly": True}],
    )
    volume = {"name": file, "projected": {"sources": [{"serviceAccountToken": token}]}}
    job = build_job("task", task, annotations=None, volumes=[volume])
    return in_namespace("flytesnacks-staging", job, consent="all", elect="jobs")


@workload
def build_airflow_chart():
    """A worker with its own ServiceAccount calls the execution API that airflow.cfg names."""
    config = "[core]\nexecution_api_server_url = http://airflow-api-server:8080/execution/\n"
    worker = build_container(
        """
        test "$AIRFLOW__CORE__FERNET_KEY" = key
        tool expect $(sed -n 's/execution_api_server_url = //p' /airflow.cfg) airflow-api-server
        """,
        "base",
        env=[
            build_secret_variable("AIRFLOW__CORE__FERNET_KEY", "airflow-fernet-key", "fernet-key")
        ],
        volumeMounts=[{"name": "config", "mountPath": "/airflow.cfg", "subPath": "airflow.cfg"}],
    )
    return in_namespace(
        "airflow",
        *build_account("airflow-worker"),
        build_object("ConfigMap", "airflow-config", data={"airflow.cfg": config}),
        build_object("Secret", "airflow-fernet-key", stringData={"fernet-key": "key"}),
        *build_server("airflow-api-server", 8080),
        build_job(
            "worker",
            worker,
            serviceAccountName="airflow-worker",
            securityContext={"runAsUser": 50000, "fsGroup": 0},
            volumes=[{"name": "config", "configMap": {"name": "airflow-config"}}],
        ),
        consent="all",
    )


@workload
def build_snakemake():
    """A Job without annotations gets the credentials of an object store from a Secret."""
    rule = build_container(
        'test "$SNAKEMAKE_STORAGE_S3_SECRET_KEY" = key; touch /workdir/output',
        env=[build_secret_variable("SNAKEMAKE_STORAGE_S3_SECRET_KEY", "run", "key")],
        volumeMounts=[{"name": "workdir", "mountPath": "/workdir"}],
    )
    return in_namespace(
        "snakemake",
        build_object("Secret", "run", stringData={"key": "key"}),
        build_job(
            "snakejob", rule, annotations=None, volumes=[{"name": "workdir", "emptyDir": {}}]
        ),
        elect="jobs",
    )


@workload
def build_github_runners():
    """A runner has the chart's ServiceAccount without permissions, and a Secret with its token."""
    account = "mcs-runners-gha-rs-no-permission"
    runner = build_container(
        'test "$ACTIONS_RUNNER_INPUT_JITCONFIG" = token',
        env=[build_secret_variable("ACTIONS_RUNNER_INPUT_JITCONFIG", "runner", "jitToken")],
    )
    return in_namespace(
        "arc-runners",
        *build_account(account),
        build_object("Secret", "runner", stringData={"jitToken": "token"}),
        build_job("runner", runner, serviceAccountName=account),
        consent="all",
    )


@workload
def build_jenkins():
    """An agent calls the controller's web server, and then opens a connection to its agent port."""
    controller = build_listener("tool talk 50000 & tool serve 8080 'echo jenkins'", 8080)
    agent = build_container(
        """
        tool expect http://jenkins.jenkins.svc.cluster.local:8080/tcpSlaveAgentListener/ jenkins
        tool work jenkins-agent.jenkins.svc.cluster.local 50000
        """,
        "jnlp",
    )
    return in_namespace(
        "jenkins",
        build_service("jenkins-agent", 50000, app="jenkins"),
        build_service("jenkins", 8080),
        build_deployment("jenkins", controller),
        build_job("agent", agent, nodeSelector={"kubernetes.io/os": "linux"}),
        consent="services",
    )


@workload
def build_buildkite():
    """The containers of a job share a workspace, and only the agent has the token."""
    mounts = [{"name": "workspace", "mountPath": "/workspace"}]
    agent = build_container(
        """
        test "$BUILDKITE_AGENT_TOKEN" = token
        echo build > /workspace/command
        until test -e /workspace/result; do sleep 1; done
        """,
        "agent",
        env=[build_secret_variable("BUILDKITE_AGENT_TOKEN", "buildkite-agent-token", "token")],
        volumeMounts=mounts,
    )
    command = build_container(
        """
        test -e /workspace/buildkite-agent
        until test -e /workspace/command; do sleep 1; done
        touch /workspace/result
        """,
        volumeMounts=mounts,
    )
    copy = build_container("touch /workspace/buildkite-agent", "copy-agent", volumeMounts=mounts)
    volumes = [{"name": "workspace", "emptyDir": {}}]
    return in_namespace(
        "buildkite",
        build_object("Secret", "buildkite-agent-token", stringData={"token": "token"}),
        build_job("job", agent, command, initContainers=[copy], volumes=volumes),
    )


@workload
def build_ray_autoscaler():
    """The head adds a worker through the API, and finds its pod by the name that it reports.

    This is how version 2 of the autoscaler works. A Deployment takes the place of the RayCluster.
    """
    autoscaler = build_container(
        """
        scale() {
          tool api /apis/apps/v1/namespaces/ray/deployments/worker --request PATCH \\
            --header 'Content-Type: application/json-patch+json' \\
            --data '[{"op": "replace", "path": "/spec/replicas", "value": '$1'}]' > /dev/null
        }
        list() { tool api /api/v1/namespaces/ray/pods?labelSelector=ray.io/node-type=worker; }
        test "$KUBERNETES_SERVICE_PORT_HTTPS" = 443
        scale 1
        until test -s /tmp/worker; do nc -l -p 6379 -e sh -c 'head -n 1 > /tmp/worker'; done
        worker=$(cat /tmp/worker)
        list | grep '"name": *"'$worker'"'
        until list | grep '"nodeName": *"mcs-target"'; do sleep 1; done
        scale 0
        while list | grep -q $worker; do sleep 2; done
        """
    )
    worker = build_container(
        """
        trap exit TERM
        head=head-svc.ray.svc.cluster.local
        until echo $RAY_CLOUD_INSTANCE_ID | nc -w 2 $head 6379; do sleep 1; done
        sleep 3600 & wait
        """,
        env=[build_field_variable("RAY_CLOUD_INSTANCE_ID", "metadata.name")],
    )
    workers = build_deployment("worker", worker, annotations=ELECTED, replicas=0)
    head = build_job("head", autoscaler, serviceAccountName="raycluster")
    for name, each in (("worker", workers), ("head", head)):
        labels = {"app": name, "ray.io/cluster": "raycluster", "ray.io/node-type": name}
        each["spec"]["template"]["metadata"]["labels"] = labels
    return in_namespace(
        "ray",
        *build_account("raycluster", {"pods": ["list"], "deployments.apps": ["patch"]}),
        build_service(
            "head-svc", 6379, app="head", clusterIP="None", publishNotReadyAddresses=True
        ),
        workers,
        head,
        consent="all",
    )


@workload
def build_vllm_production_stack():
    """The router stays in the source, lists the engine pods, and connects to their IP addresses."""
    engine = build_listener("tool serve 8000 hostname", 8000)
    router = build_container(
        """
        pods=/api/v1/namespaces/vllm/pods
        names=$(tool api $pods?labelSelector=app=engine | grep -oE 'engine-\\w+-\\w+' | sort -u)
        test $(echo $names | wc -w) = 2
        for name in $names; do
          address=$(tool api $pods/$name | sed -n 's/.*"podIP": *"\\([^"]*\\)".*/\\1/p')
          tool expect http://$address:8000/v1/models $name
        done
        """
    )
    return in_namespace(
        "vllm",
        *build_account("router", {"pods": ["get", "list", "watch"]}),
        build_service("engine-service", 80, 8000, app="engine"),
        build_deployment("engine", engine, annotations=ELECTED, replicas=2),
        build_job("router", router, annotations=None, serviceAccountName="router"),
    )


@workload
def build_vllm_guide():
    """The server downloads its model to a new claim, where a later pod finds it."""
    model = "/root/.cache/huggingface/model"
    mounts = [{"name": "cache", "mountPath": "/root/.cache/huggingface"}]
    volumes = [{"name": "cache", "persistentVolumeClaim": {"claimName": "vllm-models"}}]
    server = build_listener(f"echo $HF_TOKEN >{model}; tool serve 8000 'cat {model}'", 8000)
    server["env"] = [build_secret_variable("HF_TOKEN", "hf-token-secret", "token")]
    server["volumeMounts"] = mounts
    client = build_container("tool expect http://vllm-server:8000/v1/models llama")
    return in_namespace(
        "vllm-guide",
        build_claim("vllm-models", volumeMode="Filesystem"),
        build_object("Secret", "hf-token-secret", stringData={"token": "llama"}),
        build_deployment("vllm-server", server, annotations=ELECTED, volumes=volumes),
        build_service("vllm-server", 8000),
        build_job("client", client, annotations=None),
        build_job(
            "later", build_container(f"grep llama {model}", volumeMounts=mounts), volumes=volumes
        ),
        volumes=True,
    )


@workload
def build_torchtune():
    """Two initializers fill a new claim at the same time, and the trainer then reads both files."""

    def build_step(name, script):
        container = build_container(
            script, volumeMounts=[{"name": "data", "mountPath": "/workspace"}]
        )
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "initializer"}}]
        return build_job(name, container, volumes=volumes)

    initializers = build_step("initializers", "touch /workspace/$JOB_COMPLETION_INDEX")
    initializers["spec"] |= {"completionMode": "Indexed", "completions": 2, "parallelism": 2}
    trainer = build_step("node", "cat /workspace/0 /workspace/1")
    return in_namespace(
        "torchtune", build_claim("initializer"), initializers, trainer, volumes=True
    )


@workload
def build_kserve():
    """A client in the source calls a predictor through a normal and through a headless Service."""
    mounts = [{"name": "model", "mountPath": "/mnt/models"}]
    predictor = build_listener("tool serve 8080 'cat /mnt/models/model'", 8080)
    download = build_container(
        "echo setosa > /mnt/models/model", "storage-initializer", volumeMounts=mounts
    )
    client = build_container(
        """
        tool expect http://iris-predictor/v1/models/iris setosa
        tool expect http://headless-predictor:8080/v1/models/iris setosa
        """
    )
    return in_namespace(
        "kserve",
        build_deployment(
            "iris-predictor",
            {**predictor, "volumeMounts": mounts},
            annotations=ELECTED,
            initContainers=[download],
            volumes=[{"name": "model", "emptyDir": {}}],
        ),
        build_service("iris-predictor", 80, 8080),
        build_service("headless-predictor", 80, 8080, app="iris-predictor", clusterIP="None"),
        build_job("client", client, annotations=None),
    )


@workload
def build_online_boutique():
    """Microservices call each other and a local Redis, and are created before their Services."""

    def build_microservice(name, port, script):
        command = f"tool serve {port} '{script}'"
        options = {"annotations": ELECTED, "serviceAccountName": name}
        return [*build_server(name, port, command, **options), *build_account(name)]

    calls = "tool expect productcatalogservice:3550 catalog && tool expect cartservice:7070 cart"
    visit = 'tool expect frontend:8080 "$(echo catalog; echo cart)"'
    return in_namespace(
        "boutique",
        *build_microservice("frontend", 8080, calls),
        *build_microservice("cartservice", 7070, "tool work redis-cart 6379 && echo cart"),
        *build_server("redis-cart", 6379, "tool talk 6379"),
        *build_microservice("productcatalogservice", 3550, "echo catalog"),
        build_job("loadgenerator", build_container(visit), annotations=None),
        consent="all",
    )
