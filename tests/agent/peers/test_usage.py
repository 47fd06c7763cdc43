"""Tests for usage requests when the Metrics API is missing or unreachable."""

from types import SimpleNamespace

import msgspec
import pytest

from mcs.agent.peers.usage import PodMetricsResponder
from mcs.errors import NotFound, Unreachable
from mcs.kubernetes.kinds import Metadata, Pod


class Cluster:
    """A fake cluster with one delegate, whose API server always fails."""

    delegates = ()

    def __init__(self, error):
        self.error = error

    def list_delegates_from(self, _source):
        return [SimpleNamespace(pod=Pod(metadata=Metadata(name="d", namespace="n")), owner=None)]

    async def list(self, *_, **__):
        raise self.error


def _reporter(cluster):
    return PodMetricsResponder(SimpleNamespace(cluster=cluster, pods=cluster, sealed=None))


async def test_a_cluster_without_the_metrics_api_reports_no_resource_usage():
    cluster = Cluster(NotFound("the server could not find the requested resource"))

    assert msgspec.msgpack.decode(await _reporter(cluster)._handle_request("c1", b"")) == {}


async def test_an_unreachable_metrics_api_is_an_error():
    cluster = Cluster(Unreachable("the server is currently unable to handle the request"))

    with pytest.raises(Unreachable):
        await _reporter(cluster)._handle_request("c1", b"")
