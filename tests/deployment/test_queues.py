"""The output of `mcs manifests kueue` for the clusters in a recorded log."""

from pathlib import Path

import pytest
import yaml

from mcs import cli
from mcs.deployment.agent_permissions import list_agent_permissions
from mcs.names import Keys

RECORDED = Path(__file__).parents[1] / "histories/exports/5ecdc32/whole"


@pytest.fixture
def printed(capsys):
    """Return a function that runs the command and returns the printed objects by kind."""

    def run(*options):
        with pytest.raises(SystemExit) as end:
            cli.main(["manifests", "kueue", "--queue", "q", "--log", str(RECORDED), *options])
        assert not end.value.code
        return {each["kind"]: each for each in yaml.safe_load_all(capsys.readouterr().out)}

    return run


def test_the_generated_kueue_cluster_queue_gets_the_given_percentage_of_the_federation_capacity(
    printed,
):
    found = printed("--namespace", "ml", "--share", "50")

    [group] = found["ClusterQueue"]["spec"]["resourceGroups"]
    [flavor] = group["flavors"]
    quotas = {each["name"]: each["nominalQuota"] for each in flavor["resources"]}
    assert quotas == {"cpu": "2820m", "memory": "8100Mi"}, "two clusters of 2820m and 8100Mi"
    assert group["coveredResources"] == list(quotas)
    assert found["ResourceFlavor"]["metadata"]["name"] == flavor["name"]
    assert found["ClusterQueue"]["metadata"]["annotations"] == {
        Keys().queue_quota_annotation: "50%"
    }
    assert found["LocalQueue"]["metadata"] == {"name": "q", "namespace": "ml"}
    assert found["LocalQueue"]["spec"] == {"clusterQueue": "q"}


def test_only_the_kueue_manifests_let_the_agent_patch_cluster_queues(printed):
    assert not [each for each in list_agent_permissions(Keys()) if "kueue" in each.group]
    found = printed("--agent-namespace", "other")
    assert found["ClusterRole"]["rules"] == [
        {
            "apiGroups": ["kueue.x-k8s.io"],
            "resources": ["clusterqueues"],
            "verbs": ["get", "list", "patch"],
        }
    ]
    [account] = found["ClusterRoleBinding"]["subjects"]
    assert account == {"kind": "ServiceAccount", "name": "mcs-agent", "namespace": "other"}
