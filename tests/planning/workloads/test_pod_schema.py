"""Unknown and misplaced fields, which kubectl refuses."""

import re

import pytest
from kubernetes_asyncio.client import models

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import (
    GPU,
    build_object,
    build_pod,
    build_pod_template,
    observe_pods,
)

TEMPLATE = build_pod_template()


@pytest.mark.parametrize(
    ("item", "message"),
    [
        (build_pod({GPU: 16}), f"resources.{GPU} is an unknown field"),
        (build_pod({"limit": {GPU: 1}}), "rename it to limits"),
        (build_pod(limits={GPU: 1}), "spec.limits is an unknown field"),
        (build_pod(nodeselector={"a": "b"}), "rename it to nodeSelector"),
        (build_pod(nodeSelector={"spot": True}), "nodeSelector.spot is true: use a string"),
        (build_pod(affinity={"nodeSelectorTerms": []}), "affinity.nodeSelectorTerms is an unknown"),
        (build_pod(tolerations=[{"operator": "exists"}]), "use one of Equal, Exists"),
        (build_pod(tolerations=[{"tolerationSeconds": []}]), "tolerationSeconds is not a number"),
        (build_object("Pod", containers=[3]), "containers[0] is 3: use a mapping"),
        (build_object("Pod", containers=[]), "add at least one container"),
        (build_object("Job", replicas=8, template=TEMPLATE), "spec.replicas is an unknown field"),
        (
            build_object("Job", template={**TEMPLATE, "annotations": {}}),
            "spec.template.annotations is an unknown field",
        ),
        (
            build_object("Job", template={**TEMPLATE, "metadata": {"annotation": {}}}),
            "rename it to annotations",
        ),
        (
            {**build_object("Deployment", template=TEMPLATE), "replicas": 8},
            "replicas is an unknown",
        ),
    ],
)
def test_an_invalid_field_is_refused_with_its_path(item, message):
    with pytest.raises(BadManifest, match=re.escape(message)):
        find_workloads([item])


def test_all_fields_of_the_kubernetes_client_are_known():
    def list_fields(model):
        return dict.fromkeys(model.attribute_map.values())

    spec = list_fields(models.V1PodSpec) | {
        "containers": [list_fields(models.V1Container)],
        "volumes": [list_fields(models.V1Volume)],
    }
    template = {"metadata": list_fields(models.V1ObjectMeta), "spec": spec}
    job = build_object("Job", **list_fields(models.V1JobSpec) | {"template": template})

    assert len(observe_pods(job)) == 1
