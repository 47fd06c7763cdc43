"""The Spark recipe of the manual with the real Spark: pi, computed in another cluster."""

import asyncio
import os
import shutil
from pathlib import Path

import pytest
import yaml

from mcs.quantities import parse_all
from tests.containers.python import with_python
from tests.containers.recipes import get_recipe_page
from tests.containers.runs import LIMIT_S
from tests.control_planes.pods import pods_of
from tests.controllers.relayed import describe_pods, list_groups
from tests.docs.pages import commands
from tools.installation.python_tools import locate_python

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "coredns", "java", "spark")]

COMMANDS = commands(get_recipe_page("spark"))
ENTRYPOINT = Path(__file__).with_name("spark_image.py").read_text()
KEEP_EXECUTORS = {"spark.kubernetes.executor.deleteOnTermination": "false"}
SMALL = {
    "spark.driver.memory": "512m",
    "spark.executor.memory": "512m",
    "spark.executor.instances": "1",
    "spark.kubernetes.driver.request.cores": "100m",
    "spark.kubernetes.executor.request.cores": "100m",
}


async def create_service_account(source):
    """Run the recipe's commands that create the driver's ServiceAccount."""
    for program, *arguments in COMMANDS:
        if program == "kubectl":
            await source.kubectl(*arguments)


def installed():
    """Variables that name Java and Spark, and the folders that containers need for them."""
    [spark] = locate_python("spark").parents[1].glob("lib/python*/site-packages/pyspark")
    java = Path(shutil.which("java")).resolve().parents[1]
    settings = [str(found) for found in Path("/etc").glob("java-*")]
    places = {"JAVA_HOME": java, "SPARK_HOME": spark, "PYSPARK_PYTHON": locate_python("spark")}
    variables = {name: str(place) for name, place in places.items()}
    # These options halve Java's CPU time.
    variables["JAVA_TOOL_OPTIONS"] = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
    return variables, [str(spark.parents[3]), "/usr", *settings]


async def submit(federation, mode, folder, **settings):
    """Run the recipe's command for this deploy mode, and return its output."""
    variables, folders = await asyncio.to_thread(installed)
    home, source = Path(variables["SPARK_HOME"]), federation.planes["source"]
    main = {"name": "main", "command": ["python3", "-c", ENTRYPOINT]}
    main["env"] = [{"name": name, "value": value} for name, value in variables.items()]
    await create_service_account(source)
    # Java cannot read the administrator's private key.
    user = await source.kubeconfig_for("default/spark")
    template = folder / "template.yaml"
    template.write_text(yaml.safe_dump({"spec": with_python({"containers": [main]}, *folders)}))
    settings = {
        **SMALL,
        "spark.kubernetes.driver.podTemplateFile": template,
        "spark.kubernetes.executor.podTemplateFile": template,
        **{name.replace("_", "."): value for name, value in settings.items()},
    }
    [[_, *words]] = [each for each in COMMANDS if mode in each]
    arguments = [
        word.replace("https://c1.example.com:6443", source.url).replace("/opt/spark", str(home))
        for word in words
    ]
    script = next(place for place, each in enumerate(arguments) if each.endswith("pi.py"))
    arguments[script:script] = [
        part for name, value in settings.items() for part in ("--conf", f"{name}={value}")
    ]
    child = await asyncio.create_subprocess_exec(
        *(home / "bin" / "spark-submit", *arguments),
        env={**os.environ, **variables, "KUBECONFIG": str(user)},
        cwd=home / "examples" / "src" / "main" / "python",
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    try:
        # Four JVMs start, three of them in sequence.
        async with asyncio.timeout(2 * LIMIT_S):
            output, _ = await child.communicate()
    except TimeoutError as error:
        raise AssertionError(await describe_pods(federation)) from error
    finally:
        if child.returncode is None:
            child.kill()
    assert child.returncode == 0, output.decode()
    return output.decode()


async def test_the_driver_and_the_executors_run_in_another_cluster(relayed, tmp_path):
    printed = await submit(relayed, "cluster", tmp_path, **KEEP_EXECUTORS)

    source = relayed.planes["source"]
    [driver] = await pods_of(source, "default", "spark-role=driver")
    log = await source.kubectl("logs", driver["metadata"]["name"])
    assert "Pi is roughly 3.1" in log, printed + await describe_pods(relayed)
    assert driver["status"]["phase"] == "Succeeded"
    [executor] = await pods_of(source, "default", "spark-role=executor")
    assert executor["spec"]["nodeName"] == driver["spec"]["nodeName"] == "mcs-target"
    application = driver["metadata"]["labels"]["spark-app-selector"]
    members = (await list_groups(relayed))[f"Spark/{application}"]
    assert members[executor["metadata"]["name"]][0]["parent"] == driver["metadata"]["uid"]
    requests = parse_all(executor["spec"]["containers"][0]["resources"]["requests"])
    assert requests in [
        each.get("expected_requests") for each in members[driver["metadata"]["name"]]
    ]


async def test_spark_executors_run_in_another_cluster_in_client_mode(containers, tmp_path):
    """The executors connect to the driver's address, so these clusters have a route."""
    host = containers.planes["source"].machine.host

    printed = await submit(containers, "client", tmp_path, spark_driver_host=host)

    assert "Pi is roughly 3.1" in printed
