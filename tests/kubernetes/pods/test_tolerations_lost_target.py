"""A time limit for unreachable nodes also limits how long a pod waits for a lost target."""

import pytest

from mcs.admission.elected_pods import admit_pod
from mcs.kubernetes.pods.tolerations import NOT_READY_TAINT, UNREACHABLE_TAINT
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.lifecycle.gate import build_run_remote_patch
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read


def tolerate(key, seconds):
    return {"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}


@pytest.mark.parametrize("home", ["c1", ""], ids=["gated", "remote only"])
@pytest.mark.parametrize(
    ("unreachable_s", "not_ready_s", "limit_s"),
    [(30, 300, 30), (0, 300, 0), (900, 300, 900), (30, 30, 30), (30, 60, 60), (300, 300, 300)],
)
def test_the_limit_replaces_only_the_default_limit(home, unreachable_s, not_ready_s, limit_s):
    declared = [tolerate(UNREACHABLE_TAINT, unreachable_s), tolerate(NOT_READY_TAINT, not_ready_s)]
    metadata = {"name": "a", "namespace": "n", "uid": "u", "annotations": ELECTED}
    spec = {"containers": [{"name": "main"}], "tolerations": declared}
    proxy = admitted({"metadata": metadata, "spec": spec}, home=home)
    digest = reconstruct_user_pod(as_read(proxy), KEYS).digest
    if home:
        proxy = patched(proxy, build_run_remote_patch(as_read(proxy), KEYS), Patch.STRATEGIC)

    on_proxy = [each for each in proxy["spec"]["tolerations"] if each["key"] == NOT_READY_TAINT]
    assert on_proxy == [tolerate(NOT_READY_TAINT, limit_s)]
    user = reconstruct_user_pod(as_read(proxy), KEYS)
    assert user.digest == digest
    assert all(each in declared for each in user.spec.get("tolerations", ()))
    assert admit_pod(proxy, KEYS, namespace="n", old=proxy).operations == ()
