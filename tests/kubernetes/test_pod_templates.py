"""Discovery of pod templates in manifests of any kind."""

from itertools import pairwise

import pytest
import yaml

from mcs.errors import BadManifest, BadQuantity
from mcs.kubernetes.pod_templates import MAX_PODS, find_pod_templates
from mcs.names import Keys

KEYS = Keys()
WORKLOADS = """
apiVersion: v1
kind: Pod
metadata: {name: p}
spec: {containers: [{name: main, resources: {requests: {cpu: 1}}}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec: {replicas: 3, template: {spec: {containers: [{name: main}]}}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly}
spec:
  jobTemplate:
    spec: {parallelism: 4, completions: 2, template: {spec: {containers: [{name: main}]}}}
---
apiVersion: jobset.x-k8s.io/v1alpha2
kind: JobSet
metadata: {name: set}
spec:
  replicatedJobs:
  - name: driver
    template: {spec: {template: {spec: {containers: [{name: main}]}}}}
  - name: workers
    replicas: 2
    template: {spec: {parallelism: 3, template: {spec: {containers: [{name: main}]}}}}
---
apiVersion: kubeflow.org/v1
kind: PyTorchJob
metadata: {name: torch}
spec:
  pytorchReplicaSpecs:
    Master: {replicas: 1, template: &torch {spec: {containers: [{name: pytorch}]}}}
    Worker: {replicas: 8, template: *torch}
---
apiVersion: ray.io/v1
kind: RayCluster
metadata: {name: ray}
spec:
  headGroupSpec: {template: {spec: {containers: [{name: head}]}}}
  workerGroupSpecs:
  - {groupName: gpu, replicas: 5, template: {spec: {containers: [{name: worker}]}}}
---
apiVersion: argoproj.io/v1alpha1
kind: Workflow
metadata: {generateName: steps-}
spec:
  templates:
  - {name: main, steps: []}
  - {name: step, container: {image: x}}
"""


def found(text, namespace="default"):
    """Return the name, pod count and namespace of each template."""
    templates = find_pod_templates(list(yaml.safe_load_all(text)), namespace)
    return [(each.name, each.pods, each.metadata["namespace"]) for each in templates]


def test_pod_templates_and_counts_are_found_in_each_kind_of_workload():
    assert [(name, pods) for name, pods, _ in found(WORKLOADS)] == [
        ("Pod/p", 1),
        ("Deployment/web", 3),
        ("CronJob/nightly", 2),
        ("JobSet/set driver", 1),
        ("JobSet/set workers", 6),
        ("PyTorchJob/torch Master", 1),
        ("PyTorchJob/torch Worker", 8),
        ("RayCluster/ray", 1),
        ("RayCluster/ray gpu", 5),
        ("Workflow/steps-* step", 1),
    ]


def test_lists_are_expanded_and_documents_without_pods_are_skipped():
    text = """
---
{apiVersion: v1, kind: Service, metadata: {name: s}}
---
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Pod, metadata: {name: p, namespace: own}, spec: {containers: [{name: m}]}}
"""
    assert found(text, "ml") == [("Pod/p", 1, "own")]


def test_a_manifest_without_pods_is_refused():
    for text in ("{apiVersion: v1, kind: Service, metadata: {name: s}}", "just text", ""):
        with pytest.raises(BadManifest, match="no pod"):
            found(text)


def test_too_many_pods_are_refused():
    with pytest.raises(BadManifest, match="the limit is 10,000"):
        found(WORKLOADS.replace("replicas: 3", f"replicas: {MAX_PODS}"))


def test_exponentially_expanding_aliases_are_refused():
    lines = ["a: &a [1, 1, 1, 1, 1, 1, 1, 1, 1, 1]"]
    for before, after in pairwise("abcdefgh"):
        lines.append(f"{after}: &{after} [{', '.join(['*' + before] * 10)}]")
    with pytest.raises(BadManifest, match="100,000 values"):
        found("\n".join(lines))


def test_deeply_nested_yaml_aliases_of_lists_exceed_the_limit_on_yaml_values():
    lines = ["a: &a {items: [1]}"]
    lines += [
        f"{b}: &{b} {{items: [*{a}, *{a}]}}" for a, b in pairwise("abcdefghijklmnopqrstuvwxyz")
    ]
    with pytest.raises(BadManifest, match="100,000 values"):
        found("\n".join([*lines, "items: [*z, *z, *z, *z, *z]"]))


def test_a_recursive_alias_is_refused():
    with pytest.raises(BadManifest, match="nested too deeply"):
        found("&a {kind: List, items: [*a]}")


def test_missing_requests_in_a_pod_template_default_to_the_limits():
    spec = (
        "{containers: [{name: m, resources: {limits: {cpu: 2, memory: 1Gi}, requests: {cpu: 1}}}]}"
    )
    (template,) = find_pod_templates(
        [yaml.safe_load(f"{{apiVersion: v1, kind: Pod, spec: {spec}}}")]
    )
    pod = template.observe_proxy(KEYS, number=0, source="a", created="")
    assert pod.requests == {"cpu": 1000, "memory": 2**30}


@pytest.mark.parametrize(
    ("spec", "error"),
    [
        ("{containers: [{name: m, resources: {requests: {cpu: much}}}]}", BadQuantity),
        ("{containers: [{name: m}], nodeSelector: [a]}", BadManifest),
        ("{containers: [3]}", BadManifest),
    ],
)
def test_an_invalid_pod_template_is_refused(spec, error):
    document = yaml.safe_load(f"{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {spec}}}")
    (template,) = find_pod_templates([document])
    with pytest.raises(error):
        template.observe_proxy(KEYS, number=0, source="a", created="")


def _deployment(name, **spec):
    template = {"spec": {"containers": [{"name": "main"}], **spec}}
    head = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}}
    return {**head, "spec": {"replicas": 10_000, "template": template}}


def test_a_workload_with_an_extremely_long_name_is_refused():
    with pytest.raises(BadManifest, match="more than 1,000 characters"):
        find_pod_templates([_deployment("x" * 100_000)])


def test_the_pods_of_a_template_share_one_constraints_object():
    (template,) = find_pod_templates([_deployment("web", nodeSelector={"disk": "ssd"})])
    where = {"source": "c1", "created": "2026-01-01T00:00:00Z"}

    first, second = template.observe_proxies(Keys(), numbers=[4, 5], **where)

    assert second == template.observe_proxy(Keys(), number=5, **where)
    assert second.constraints is first.constraints
