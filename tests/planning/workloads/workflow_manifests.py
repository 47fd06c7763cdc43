"""Short ways to write workflows, and to inspect the pods that mcs finds in them."""

import yaml

from mcs.admission.not_elected import has_elect_annotation
from mcs.names import Keys
from mcs.planning.workloads.discovery import find_workloads

GPU = "nvidia.com/gpu"
MIB = 2**20
ELECT = Keys().elect_annotation


def build_object(api_version, kind, spec, name="x", **metadata):
    """Return an object whose spec is given as YAML."""
    metadata = {"name": name, **metadata}
    spec = yaml.safe_load(spec)
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def build_workflow(spec, kind="Workflow", name="x"):
    """Return an Argo object that starts at `main`, and also has the pod templates `a` to `c`."""
    workflow = build_object("argoproj.io/v1alpha1", kind, spec, name)
    leaves = [{"name": name, "container": {"image": "i"}} for name in "abc"]
    templates = [*leaves, *workflow["spec"].get("templates", [])]
    workflow["spec"] = {"entrypoint": "main", **workflow["spec"], "templates": templates}
    return workflow


def list_stages(*objects):
    """Return, for each stage, the number of pods by role. Nothing may be skipped."""
    stages, skipped = list_stages_and_reasons(*objects)
    assert skipped == []
    return stages


def list_stages_and_reasons(*objects):
    """Return the pods of each stage by role, and the reasons for skipping objects."""
    contents, stages = find_workloads(objects), {}
    for template in contents.templates:
        stage, role = stages.setdefault(template.stage, {}), template.name.partition(" ")[2]
        stage[role] = stage.get(role, 0) + template.pods
    return list(stages.values()), [each.reason for each in contents.skipped]


def observe(template):
    """Return what an agent would report for a pod of the template."""
    return template.observe_proxies(Keys(), numbers=[0], source="a", created="")[0]


def find_pods(*objects):
    """Return the last template of each role. Nothing may be skipped."""
    contents = find_workloads(objects)
    assert contents.skipped == []
    return {template.name.partition(" ")[2]: template for template in contents.templates}


def list_claims(template):
    """Return the names of the PersistentVolumeClaims that a template's pods need."""
    needed = observe(template).dependencies
    return [each.name for each in needed if each.kind == "PersistentVolumeClaim"]


def is_elected(template):
    """Return whether a template has the annotation that elects its pods."""
    return has_elect_annotation(template.annotations, Keys())
