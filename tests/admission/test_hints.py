"""Misspelled and misplaced mcs annotations produce warnings."""

import json

import pytest

from mcs.admission.elected_pods import admit_pod
from mcs.admission.hints import (
    MAX_HINTS,
    find_annotation_warnings,
    review_annotation_mistakes,
)
from mcs.names import Keys

KEYS = Keys()
ELECT, CLUSTER = KEYS.elect_annotation, KEYS.clustername_annotation


def pod(annotations=None, labels=None, **more):
    metadata = {"name": "a", "annotations": annotations or {}, "labels": labels or {}}
    return {"metadata": metadata, **more}


def deployment(pods=None, **own):
    return pod(spec={"template": pods or pod()}, **own)


def cron_job(pods=None, **own):
    return pod(spec={"jobTemplate": {"spec": {"template": pods or pod()}}}, **own)


def workflow(pods=None, **own):
    return pod(spec={"templates": [{"name": "main", **(pods or pod())}]}, **own)


@pytest.mark.parametrize(
    ("kind", "manifest", "words"),
    [
        (
            "Deployment",
            deployment(annotations={ELECT: ""}),
            "in spec.template.metadata.annotations",
        ),
        ("StatefulSet", deployment(annotations={ELECT: ""}), "on a StatefulSet: annotate its pods"),
        ("DaemonSet", deployment(pod({ELECT: ""})), f"are not elected: remove {ELECT}"),
        ("DaemonSet", deployment(annotations={ELECT: ""}), f"are not elected: remove {ELECT}"),
        ("Job", deployment(labels={ELECT: ""}), "on a Job: annotate its pods"),
        (
            "CronJob",
            cron_job(annotations={ELECT: ""}),
            "in spec.jobTemplate.spec.template.metadata.annotations",
        ),
        ("Workflow", workflow(annotations={ELECT: ""}), "in spec.podMetadata.annotations"),
        ("PyTorchJob", pod({ELECT: ""}, spec={"pytorchReplicaSpecs": {}}), "in the pod template"),
        ("Deployment", deployment(pod({CLUSTER: "c2"})), f"does nothing without {ELECT}"),
        ("Pod", pod({CLUSTER: "c2"}), f"annotation {CLUSTER} does nothing without {ELECT}"),
        ("Pod", pod(labels={ELECT: ""}), f"label '{ELECT}' does nothing: make it an annotation"),
        ("Pod", pod({"multicluster.admirality.io/elect": ""}), f"did you mean {ELECT}?"),
        ("Pod", pod({f"{KEYS.domain}/Elect": ""}), f"did you mean {ELECT}?"),
        ("Pod", pod({f"{KEYS.domain}/elected": ""}), f"did you mean {ELECT}?"),
        ("Pod", pod({"elect": ""}), f"did you mean {ELECT}?"),
        ("Pod", pod({ELECT: "", f"{KEYS.domain}/cluster-name": "c2"}), f"did you mean {CLUSTER}?"),
        ("Pod", pod({ELECT: "", "clustername": "c2"}), f"did you mean {CLUSTER}?"),
    ],
)
def test_a_misspelled_or_misplaced_annotation_gets_a_warning_with_advice(kind, manifest, words):
    (hint,) = find_annotation_warnings(kind, manifest, KEYS)

    assert words in hint
    # API servers truncate longer warnings.
    assert len(hint) <= 256


@pytest.mark.parametrize(
    ("kind", "manifest"),
    [
        (
            "Pod",
            pod(
                {
                    ELECT: "",
                    CLUSTER: "c2",
                    KEYS.group_annotation: "g",
                    KEYS.group_size_annotation: "2",
                }
            ),
        ),
        ("Deployment", deployment(pod({ELECT: ""}), annotations={ELECT: ""})),
        ("CronJob", cron_job(pod({ELECT: ""}))),
        ("Workflow", workflow(pod({ELECT: ""}))),
        ("Pod", pod({KEYS.creator_annotation: "me", KEYS.removed_fields_annotation: "{}"})),
        ("Pod", pod({"multicluster.admiralty.io/no-reservation": ""})),
        ("Pod", pod({"note": "select"}, labels={"clustername": "x", "app": "elect"})),
        ("Pod", {}),
    ],
)
def test_correct_and_unrelated_annotations_get_no_warning(kind, manifest):
    assert [*find_annotation_warnings(kind, manifest, KEYS)] == []


def test_the_webhook_for_annotation_mistakes_admits_the_pod_and_limits_the_number_of_warnings():
    many = {f"{KEYS.domain}/elect{number}": "" for number in range(1000)}
    request = {"uid": "u", "kind": {"kind": "Pod"}, "object": pod(many)}

    status, body = review_annotation_mistakes(json.dumps({"request": request}).encode(), KEYS)

    response = json.loads(body)["response"]
    assert (status, response["allowed"], len(response["warnings"])) == (200, True, MAX_HINTS)
    assert review_annotation_mistakes(b"[" * 100_000, KEYS)[0] == 400


def test_an_elected_pod_gets_annotation_warnings_only_if_no_controller_created_it():
    stated = pod({ELECT: "", "clustername": "c2"}, spec={})

    assert f"did you mean {CLUSTER}?" in admit_pod(stated, KEYS).warnings[0]
    stated["metadata"]["ownerReferences"] = [{"kind": "Job", "name": "j", "uid": "u"}]
    # The author of the Job's template has already received the warning.
    assert admit_pod(stated, KEYS).warnings == ()
