"""Processing time is linear in the size of a pod, so one large pod cannot delay others."""

import pytest

from mcs.admission.elected_pods import PodRefusal, admit_pod
from mcs.kubernetes.pods.match_label_keys import expand_match_label_keys
from mcs.kubernetes.pods.tolerations import (
    select_tolerations_to_save,
    to_proxy_tolerations,
    to_user_tolerations,
)
from mcs.kubernetes.pods.user_pod import LIMIT_RANGER_ANNOTATION, reconstruct_user_pod
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read
from tests.support.call_counts import count_calls

MANY = 1000


class Compared(str):
    """A string that counts how often it is compared."""

    __slots__ = ()
    __hash__ = str.__hash__
    count = 0

    def __eq__(self, other):
        Compared.count += 1
        return str.__eq__(self, other)


def tolerate():
    stated = [
        {"key": Compared(f"k{each}"), "operator": "Exists", "effect": "NoExecute"}
        for each in range(MANY)
    ]
    assert (
        len(to_user_tolerations(to_proxy_tolerations(stated), select_tolerations_to_save(stated)))
        == MANY
    )


def state_labels():
    labels = {f"l{each}": Compared("x") for each in range(MANY)}
    others = [
        {"key": Compared(f"k{each}"), "operator": "In", "values": ["x"]} for each in range(MANY)
    ]
    rule = {"labelSelector": {"matchExpressions": others}, "matchLabelKeys": list(labels)}
    expand_match_label_keys({"topologySpreadConstraints": [rule]}, labels)
    assert len(rule["labelSelector"]["matchExpressions"]) == 2 * MANY


@pytest.mark.parametrize("work", [tolerate, state_labels])
def test_long_lists_in_a_pod_are_compared_in_linear_time(work):
    Compared.count = 0

    work()

    assert Compared.count < 20 * MANY


def test_managed_fields_of_many_clients_are_processed_in_linear_time():
    def applied(number):
        fields = [
            {"fieldsV1": {"f:spec": {"f:containers": {f'k:{{"name":"c{each}"}}': {"f:name": {}}}}}}
            for each in range(number)
        ]
        containers = [{"name": f"c{each}", "resources": {}} for each in range(number)]
        annotations = {**ELECTED, LIMIT_RANGER_ANNOTATION: "set"}
        metadata = {"name": "a", "annotations": annotations, "managedFields": fields}
        proxy = as_read(admitted({"metadata": metadata, "spec": {"containers": containers}}))
        return count_calls(lambda: reconstruct_user_pod(proxy, KEYS), events=("call",))

    assert applied(400) < 5 * applied(100)


def test_an_update_that_makes_a_pod_too_large_for_the_log_is_refused():
    proxy = admitted({"metadata": {"name": "a", "annotations": ELECTED}, "spec": {}})
    more = [{"key": f"k{each}", "operator": "Exists"} for each in range(MANY)]
    grown = {**proxy, "spec": {**proxy["spec"], "tolerations": more}}

    answer = admit_pod(grown, KEYS, namespace="default", old=proxy)

    assert isinstance(answer, PodRefusal)
    assert answer.code == 413
    assert "tolerations" in answer.message
