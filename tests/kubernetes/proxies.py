"""Helpers that build proxies as the webhook creates them and as an agent decodes them."""

import copy
import json

from mcs.admission.elected_pods import PodAdmission, admit_pod
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.names import Keys
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched

KEYS = Keys()
ELECTED = {KEYS.elect_annotation: ""}


def admitted(pod, **request):
    """Return the pod, as a dict, with the webhook's patch for this `request` applied."""
    before = copy.deepcopy(pod)
    answer = admit_pod(pod, KEYS, **request)
    assert isinstance(answer, PodAdmission), answer
    assert pod == before
    return patched(pod, list(answer.operations), Patch.JSON)


def as_read(pod):
    """Decode a pod as an agent does when it reads the pod from an API server."""
    return decode_pod(json.dumps(pod).encode())
