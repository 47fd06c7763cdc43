"""Builds pods for admission reviews, and applies the patches of the responses."""

import base64
import json

from mcs.ports import Patch
from mcs.testing.api_server.patches import patched
from tests.kubernetes.proxies import ELECTED


def pod(*, annotations=ELECTED, metadata=None, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": "a",
            "namespace": "default",
            "annotations": dict(annotations),
            **(metadata or {}),
        },
        "spec": {"schedulerName": "default-scheduler", "containers": [{"name": "c"}], **spec},
    }


def jsonpatch(pod, response):
    """Return the pod with the response's patch applied."""
    return patched(pod, json.loads(base64.b64decode(response["patch"])), Patch.JSON)
