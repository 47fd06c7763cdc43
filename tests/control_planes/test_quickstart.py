"""Runs the commands of the quickstart and the README, as a new user types them.

Two clusters with real kubelets replace the kind clusters. A comment on the page gives the reason
for each command that is not run.
"""

import pytest

from tests.docs.pages import ROOT, read_page
from tests.docs.walkthrough import follow
from tools.cluster.fresh_clusters import FreshClusters

# The names that kind gives to its nodes, and the names of the nodes in the test clusters.
NODE_NAMES = {"c1-control-plane": "c1-node", "c2-control-plane": "c2-node"}
POD_IN_A_NAMED_CLUSTER = """
```console
$ kubectl run hello --image busybox:1.37 --annotations multicluster.admiralty.io/elect= \
    --annotations multicluster.admiralty.io/clustername=kind-c2 -- sleep 3600
$ kubectl wait pod/hello --for condition=Ready --timeout 3m
$ kubectl --context kind-c2 get pod kind-c1-default-hello
$ mcs status
$ kubectl delete pod hello --now
```
"""


async def run_the_readme_job(clusters, already_run):
    """Follow the README, except for the installation commands that the quickstart has too."""
    repeated = {line for line in already_run.splitlines() if line.startswith("$ ")}
    lines = (ROOT / "README.md").read_text().splitlines()
    await follow(clusters, "\n".join(line for line in lines if line not in repeated))
    for command in (
        "kubectl wait job/hello --for condition=Complete --timeout 3m",
        "kubectl delete job hello --cascade=foreground",
    ):
        code, output = await clusters.run(command)
        assert code == 0, output


@pytest.mark.kubernetes
@pytest.mark.needs("containerd")
@pytest.mark.timeout(1200)  # Starting two clusters and installing mcs takes minutes.
async def test_the_quickstart_and_the_readme_work_as_written_and_leave_nothing_behind():
    steps, clean_up = read_page("getting-started/quickstart.md").split("\n## Clean up\n")
    async with FreshClusters("c1", "c2") as clusters:
        before = await clusters.objects()
        await follow(clusters, steps, NODE_NAMES)
        await run_the_readme_job(clusters, already_run=steps)
        await follow(clusters, POD_IN_A_NAMED_CLUSTER)
        await follow(clusters, clean_up)

        after = await clusters.objects()
        assert {name: after[name] ^ before[name] for name in before} == {"c1": set(), "c2": set()}
        assert not (clusters.folder / ".config/mcs/nats").exists()
