"""Runs the parts of Airflow that handle pods, as its task runner and its scheduler do.

These parts need no database. Airflow's log goes to stdout, and the last line is the result.
"""

import json
import signal
import sys
import time
from types import SimpleNamespace

from airflow.models.taskinstancekey import TaskInstanceKey
from airflow.providers.cncf.kubernetes.executors.kubernetes_executor import KubernetesExecutor
from airflow.providers.cncf.kubernetes.executors.kubernetes_executor_types import KubernetesJob


def run_operator(recipe, run, script, push):
    """Run the task of the Airflow recipe with this script in its container."""
    names = {}
    exec(recipe, names)
    task = names["train"]
    task.cmds, task.arguments = ["sh", "-c"], [script]
    task.do_xcom_push = push == "push"
    signal.signal(signal.SIGTERM, lambda *_: task.on_kill())
    names = {"dag_id": "recipe", "task_id": task.task_id, "map_index": -1}
    instance = SimpleNamespace(**names, try_number=1, max_tries=0, xcom_push=ignore)
    return task.execute({"ti": instance, "run_id": run, "dag": SimpleNamespace()})


def ignore(key, value):
    """Ignore the pod name that the operator records for Airflow's web UI."""


def run_executor(template):
    """Start a worker from this pod template, and wait for its end."""
    executor = KubernetesExecutor()
    executor.job_id = "1"
    executor.start()
    key = TaskInstanceKey("recipe", "worker", "a-run", 1, -1)
    command = ["airflow", "tasks", "run"]
    executor.kube_scheduler.run_next(KubernetesJob(key, command, None, template))
    while executor.result_queue.empty():
        executor.kube_scheduler.sync()
        time.sleep(0.2)
    result = executor.result_queue.get()
    executor.kube_scheduler.delete_pod(result.pod_name, result.namespace)
    executor.kube_scheduler.terminate()
    return result.state


if __name__ == "__main__":
    parts = {"operator": run_operator, "executor": run_executor}
    result = parts[sys.argv[1]](*sys.argv[2:])
    sys.stdout.write(f"\n{json.dumps(result)}\n")
