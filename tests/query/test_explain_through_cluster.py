"""Tests for how `kubectl mcs why` decides whether `X/NAME` is `KIND/NAME` or `NAMESPACE/NAME`."""

import pytest

from mcs.errors import Forbidden
from mcs.events.groups import Group
from mcs.query.errors import NotInLog
from mcs.query.explain_through_cluster import explain_through_cluster
from mcs.query.pods.references import parse_name_argument
from mcs.query.scoped.answers import QueryScope
from mcs.query.scoped.client import ScopedQueryClient
from tests.query.scoped.tenants import RecordingClient
from tests.query.why.worlds import GpuWorld


async def explain(word, *allowed):
    """Explain `word` to a user with access to the `allowed` namespaces.

    Return the answer, and the namespaces to which queries were sent.
    """
    world, queried = GpuWorld(c1=[8]), []
    world.create("train-0", gpus=1, workload="Job/train")
    world.create("head", gpus=1, workload="RayCluster/ray")
    world.create("guess-x7k2p", gpus=1)
    world.create("a", gpus=1, namespace="job")
    replica = Group(name="LeaderWorkerSet/llm/0", size=1, inferred=True)
    world.create("llm-0-1", gpus=1, workload="StatefulSet/llm-0", group=replica)

    async def send(request):
        queried.append(request.namespace)
        if request.namespace not in allowed:
            raise Forbidden(f"not allowed in {request.namespace}")
        return await RecordingClient(world, QueryScope("c0", request.namespace))._answer(request)

    answer = await explain_through_cluster(ScopedQueryClient(send), parse_name_argument([word]))
    return answer, queried


@pytest.mark.parametrize(
    "word", ["job/train", "lws/llm", "leaderworkersets/llm", "pod/head", "default/head", "head"]
)
async def test_a_common_form_of_name_needs_only_one_query_in_the_users_namespace(word):
    assert (await explain(word, "default"))[1] == ["default"]


async def test_a_prefix_is_tried_as_both_kind_and_namespace_if_the_first_query_fails():
    assert (await explain("job/a", "default", "job"))[0].pod.namespace == "job"
    assert (await explain("raycluster/ray", "default"))[0].workload.workload == "RayCluster/ray"


@pytest.mark.parametrize(
    ("word", "error", "message"),
    [
        ("job/a", NotInLog, "job/a has no elected pods in namespace default"),
        ("ml/guess", Forbidden, "not allowed in ml"),
    ],
)
async def test_the_first_querys_error_is_raised_if_both_queries_fail(word, error, message):
    with pytest.raises(error, match=message):
        await explain(word, "default")
