"""Topology rules that lose their meaning across clusters produce a warning, and no others do."""

import json

import pytest

from mcs.admission.elected_pods import admit_pod
from mcs.admission.hints import list_hints, review_annotation_mistakes
from mcs.events.constraints import HOSTNAME_LABEL
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.names import Keys
from tests.support.topology_specs import LABELS, preferred, required, spread, term

KEYS = Keys()
GROUP = {KEYS.group_annotation: "g", KEYS.group_size_annotation: "2"}
PINNED = {KEYS.clustername_annotation: "c2"}
TWO_APPS = {"matchExpressions": [{"key": "app", "operator": "In", "values": ["payroll", "db"]}]}
AVOIDS_DB = required("podAntiAffinity", term(app="db"))


def pod(spec, annotations=None):
    annotations = {KEYS.elect_annotation: "", **(annotations or {})}
    metadata = {"name": "a", "namespace": "default", "labels": LABELS, "annotations": annotations}
    return {"metadata": metadata, "spec": {"containers": [{"name": "main"}], **spec}}


def warn(spec, annotations=None):
    return admit_pod(pod(spec, annotations), KEYS, home="c1", labels={"country": "de"}).warnings


@pytest.mark.parametrize(
    ("spec", "annotations", "words"),
    [
        (AVOIDS_DB, {}, "selects other pods"),
        (spread(term(app="db")), {}, "selects other pods"),
        (required("podAffinity", term("country", app="db")), {}, "selects other pods"),
        (preferred("podAntiAffinity", term(CLUSTER_NAME_LABEL, app="db")), {}, "other pods"),
        (required("podAntiAffinity", term(namespaceSelector={})), {}, "other namespaces"),
        (required("podAntiAffinity", term(namespaces=["default", "b"])), {}, "other namespaces"),
        (spread(term(labelSelector=TWO_APPS)), {}, "only pods with the same rule"),
        (preferred("podAffinity", term("country")), {}, "ignores preferred pod affinity"),
        (spread(term(CLUSTER_NAME_LABEL)), GROUP, "pod group"),
        (spread(term()), GROUP | {KEYS.group_placement_annotation: "spread"}, "pod group"),
    ],
)
def test_a_rule_that_mcs_cannot_apply_produces_a_warning(spec, annotations, words):
    (warning,) = warn(spec, annotations)

    assert "may not hold across clusters" in warning
    assert words in warning


@pytest.mark.parametrize(
    ("spec", "annotations"),
    [
        (spread(term(), term(CLUSTER_NAME_LABEL), term(HOSTNAME_LABEL)), {}),
        (required("podAntiAffinity", term(HOSTNAME_LABEL, app="db", namespaceSelector={})), {}),
        (required("podAntiAffinity", term("country", namespaces=["default"])), {}),
        (required("podAffinity", term(app="db"), term(HOSTNAME_LABEL)), {}),
        (preferred("podAntiAffinity", term(app="db")), {}),
        (spread(term(labelSelector={"matchLabels": {"job-name": "train"}})), {}),
        (AVOIDS_DB, PINNED),
        (AVOIDS_DB, GROUP),
        (AVOIDS_DB, {KEYS.elect_annotation: "false"}),
    ],
)
def test_a_rule_that_keeps_its_meaning_produces_no_warning(spec, annotations):
    assert list_hints("Pod", pod(spec, annotations), KEYS, {"country"}) == []


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "Job", "CronJob"])
def test_the_warning_appears_when_the_workload_is_created(kind):
    spec = {"template": pod(AVOIDS_DB)}
    workload = {"spec": {"jobTemplate": {"spec": spec}} if kind == "CronJob" else spec}
    body = {"request": {"uid": "1", "kind": {"kind": kind}, "object": workload}}

    _, response = review_annotation_mistakes(json.dumps(body).encode(), KEYS)

    assert json.loads(response)["response"]["warnings"] == list(warn(AVOIDS_DB))


@pytest.mark.parametrize(
    "template", [pod({"affinity": []}), pod(AVOIDS_DB, {KEYS.elect_annotation: True})]
)
def test_a_malformed_template_is_left_to_the_api_server(template):
    assert list_hints("RayJob", {"spec": {"template": template}}, KEYS) == []
