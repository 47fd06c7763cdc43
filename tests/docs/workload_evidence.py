"""The test that supports each row of docs/workloads/compatibility.md."""

# These workloads have a test function of their own.
TESTS = {
    "Argo Workflows with parameters only": (
        "tests/containers/test_identity.py",
        "test_argos_quick_start_passes_artifacts_between_remote_steps",
    ),
    "Argo Workflows, quick start": (
        "tests/containers/test_identity.py",
        "test_argos_quick_start_passes_artifacts_between_remote_steps",
    ),
    "Argo Workflows, CI example": (
        "tests/controllers/test_volume_workloads.py",
        "test_the_steps_of_argos_ci_example_share_a_remote_volume",
    ),
    "Airflow, KubernetesPodOperator": (
        "tests/controllers/test_airflow.py",
        "test_a_remote_task_survives_a_restart_of_airflow_and_returns_its_result",
    ),
    "Prefect, Kubernetes worker": (
        "tests/controllers/test_orchestrators.py",
        "test_a_worker_of_prefect_runs_a_flow_in_another_cluster",
    ),
    "Dagster, K8sRunLauncher": (
        "tests/controllers/test_orchestrators.py",
        "test_a_remote_run_of_dagster_launches_a_remote_step",
    ),
    "GitLab Runner": ("tests/controllers/test_runners.py", "test_a_job_of_gitlab_runs_its_script"),
    "Tekton, git-clone and kaniko": (
        "tests/controllers/test_volume_workloads.py",
        "test_the_tasks_of_a_tekton_pipeline_share_a_remote_workspace",
    ),
    "Spark in cluster mode": (
        "tests/controllers/test_spark.py",
        "test_the_driver_and_the_executors_run_in_another_cluster",
    ),
    "RayJob": (
        "tests/controllers/test_kuberay.py",
        "test_the_ray_recipe_runs_successfully_in_another_cluster",
    ),
    "Kubeflow Trainer, PyTorch on several nodes": (
        "tests/controllers/test_trainer.py",
        "test_the_kubeflow_trainer_recipe_runs_successfully_in_another_cluster",
    ),
    "LeaderWorkerSet with vLLM": (
        "tests/controllers/test_lws.py",
        "test_a_replica_becomes_ready_in_another_cluster_with_each_startup_policy",
    ),
    "Zero to JupyterHub, new users": (
        "tests/controllers/test_jupyterhub.py",
        "test_a_remote_notebook_server_is_reachable_and_keeps_its_files",
    ),
    "KEDA, consumer of a queue": (
        "tests/containers/test_custom_metrics.py",
        "test_keda_starts_remote_consumers_for_a_queue_and_stops_them_afterwards",
    ),
}
# These workloads are cases of tests/controllers/test_reproductions.py.
REPRODUCTIONS = {
    "Kubeflow Pipelines": "kubeflow-pipelines",
    "Flyte, sandbox": "flyte-sandbox",
    "Flyte on AKS": "flyte-on-aks",
    "Airflow, Helm chart with the KubernetesExecutor": "airflow-chart",
    "Snakemake with an object store": "snakemake",
    "GitHub Actions runners": "github-runners",
    "Jenkins, agents of the Helm chart": "jenkins",
    "Buildkite Agent Stack": "buildkite",
    "Ray with version 2 of its autoscaler": "ray-autoscaler",
    "Kubeflow Trainer, torchtune": "torchtune",
    "vLLM, as in its Kubernetes guide": "vllm-guide",
    "vLLM production stack without a model volume": "vllm-production-stack",
    "KServe without Knative, with a public model": "kserve",
    "Online Boutique": "online-boutique",
}
