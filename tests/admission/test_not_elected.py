import pytest

from mcs.admission.not_elected import explain_not_elected, is_meant_to_be_elected
from mcs.kubernetes.kinds import Metadata, Namespace, OwnerReference, Pod, PodSpec
from mcs.names import Keys

KEYS = Keys()
ELECTED = {KEYS.elect_annotation: ""}
OPEN = Namespace(metadata=Metadata(name="n", labels={"multicluster-scheduler": "enabled"}))
DAEMON = (OwnerReference(kind="DaemonSet", name="d", uid="u", controller=True),)


def pod(annotations=None, *, owners=None, **spec):
    metadata = Metadata(name="a", annotations=annotations, owner_references=owners)
    return Pod(metadata=metadata, spec=PodSpec(**spec))


@pytest.mark.parametrize(
    ("found", "namespace", "words"),
    [
        (pod(scheduler_name="mcs"), OPEN, ["waits for scheduler mcs", "lacks the annotation"]),
        (
            pod({KEYS.clustername_annotation: "c2"}),
            OPEN,
            ["lacks the annotation", "or without", "clustername"],
        ),
        (
            pod(ELECTED),
            Namespace(),
            ["label multicluster-scheduler=enabled", "create the pod again"],
        ),
        (pod(ELECTED, owners=DAEMON, node_name="n"), OPEN, ["DaemonSet", "remove"]),
        (pod(ELECTED, node_name="n"), OPEN, ["when they are created", "without spec.nodeName"]),
        (pod(ELECTED, node_name="n"), None, ["when they are created"]),
    ],
)
def test_the_explanation_of_why_a_pod_was_not_elected_includes_a_fix(found, namespace, words):
    assert is_meant_to_be_elected(found, KEYS)
    sentence = explain_not_elected(found, namespace, KEYS)
    assert [word for word in words if word not in sentence] == []


def test_ordinary_and_opted_out_pods_are_not_mistaken_for_pods_meant_to_be_elected():
    assert not is_meant_to_be_elected(pod({"note": "1"}, scheduler_name="default-scheduler"), KEYS)
    assert not is_meant_to_be_elected(pod(scheduler_name="mcs", node_name="n"), KEYS)
    assert not is_meant_to_be_elected(
        pod({KEYS.elect_annotation: "false", KEYS.clustername_annotation: "c2"}), KEYS
    )
