"""The error message for an unknown pod suggests only pods that the user may have meant."""

import pytest

from mcs.names import PodKey
from mcs.query.pods.lookup import describe_missing_pod
from mcs.text.pod_names import ProxyName


@pytest.mark.parametrize(
    ("namespace", "name", "source", "ending"),
    [
        ("ml", "train-1", "", "; similar pod names: ml/train-0"),
        ("ci", "train-0", "", "use -n ml"),
        ("ml", "train-0", "c2", "from cluster c2, but a pod of that name was created in c1"),
        ("web", "xyz", "", ": check the name and the elect annotation, or run `mcs get pods`"),
    ],
)
def test_the_message_says_how_the_name_differs_from_a_known_pod(namespace, name, source, ending):
    known = [ProxyName("c1", "ml", "train-0")]

    assert describe_missing_pod(known, PodKey(namespace, name), source, "").endswith(ending)
