"""Tests that a source can stream only from its own delegates, and that this is logged."""

from types import SimpleNamespace

import msgspec
import pytest

from mcs.agent.peers.pod_streams import PodStreamRequest, PodStreamServer, TextResponse
from mcs.errors import Unreachable
from mcs.events.observations import DelegateConnected, End
from mcs.kubernetes.kinds import Metadata, Pod
from mcs.kubernetes.nodes.kubelet_api import PodStreamSubresource, PodSubresourceRequest
from mcs.names import Keys
from mcs.ports import HttpResponse
from mcs.projections.ledger import Ledger
from tests.decisions.placements import UID, gone, placed

KEYS = Keys()


def delegate(source, proxy, attempt):
    labels = {
        KEYS.source_label: source,
        KEYS.proxy_uid_label: proxy,
        KEYS.attempt_label: str(attempt),
    }
    created = f"2026-01-01T00:00:{attempt:02}Z"
    metadata = Metadata(
        name=f"{source}-web-{attempt}", namespace="ns", labels=labels, creation_timestamp=created
    )
    return f"{proxy}.{attempt}", Pod(metadata=metadata)


class Target:
    """A fake target with delegates from c1 and c3, and a fixed API server response."""

    def __init__(self, answer):
        self.delegates = dict(
            [delegate("c1", "u1", 1), delegate("c1", "u1", 2), delegate("c3", "u3", 1)]
        )
        self.answer = answer
        self.requests = []
        self.published = []
        self.now_s = 0.0
        self.streams = None
        self.ledger = Ledger()

    def monotonic(self):
        return self.now_s

    async def exchange(self, request):
        self.requests.append(request)
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer

    def offer(self, channel, event):
        self.published.append((channel, event))

    async def ask(self, source, proxy, subresource=PodStreamSubresource.EXEC):
        request = PodSubresourceRequest(
            subresource, "ns", "web", "main", (), "POST", (("cookie", "x"),)
        )
        question = msgspec.msgpack.encode(PodStreamRequest(proxy, request))
        if self.streams is None:
            shared = dict.fromkeys(("cluster", "pods", "publisher", "clock"), self)
            shared |= {"name": "c2", "placements": SimpleNamespace(ledger=self.ledger)}
            self.streams = PodStreamServer(SimpleNamespace(keys=KEYS, streams=None, **shared))
        exchange = await self.streams.open(source, question)
        text = (await exchange.read()).decode() if isinstance(exchange, TextResponse) else ""
        return exchange.response.status, text


class Upgraded(TextResponse):
    def __init__(self):
        super().__init__(101, "")
        self.response = HttpResponse(101)


async def test_exec_reaches_the_newest_delegate_and_is_recorded_in_the_log():
    target = Target(Upgraded())

    assert await target.ask("c1", "u1") == (101, "")
    assert target.requests[0].target == "/api/v1/namespaces/ns/pods/c1-web-2/exec?container=main"
    assert target.requests[0].headers == ()
    event = DelegateConnected(placement="u1.2", subresource="exec")
    assert target.published == [("delegate.c1", event)]


async def test_reading_pod_logs_is_not_recorded_in_the_event_log():
    target = Target(TextResponse(200, "line"))

    assert await target.ask("c1", "u1", PodStreamSubresource.LOG) == (200, "line")
    assert target.published == []


async def test_port_forwarding_is_recorded_in_the_log_at_most_once_a_minute_per_pod():
    target = Target(Upgraded())

    for now_s in 1.0, 30.0, 60.0, 61.0, 100.0:
        target.now_s = now_s
        assert await target.ask("c1", "u1", PodStreamSubresource.PORT_FORWARD) == (101, "")
    await target.ask("c3", "u3", PodStreamSubresource.PORT_FORWARD)

    event = DelegateConnected(placement="u1.2", subresource="portforward")
    assert target.published[:2] == [("delegate.c1", event)] * 2
    assert [event.placement for _, event in target.published[2:]] == ["u3.1"]


@pytest.mark.parametrize(("source", "proxy"), [("c2", "u1"), ("c3", "u1"), ("c1", "u")])
async def test_a_cluster_cannot_connect_to_the_delegates_of_another_source(source, proxy):
    target = Target(Upgraded())

    assert (await target.ask(source, proxy))[0] == 400
    assert target.requests == []


async def test_the_error_for_a_missing_delegate_says_whether_it_was_deleted_or_not_created_yet():
    target = Target(Upgraded())
    target.ledger.apply(placed(), sequence=1)
    assert "has not been created in cluster c2 yet" in (await target.ask("c1", UID))[1]
    # Another source must not learn which pods this cluster is about to create.
    assert await target.ask("c3", UID) == await target.ask("c3", "unknown")

    target.ledger.apply(gone(End.SUCCEEDED))
    assert "its logs were deleted with it" in (await target.ask("c1", UID))[1]
    target.ledger.remove_placements_of_proxy(UID)
    assert "its logs were deleted with it" in (await target.ask("c1", UID))[1]


async def test_the_error_for_a_forbidden_connection_names_the_proxy_and_the_missing_role_binding():
    user = 'User \\"system:serviceaccount:other:agent\\" cannot create resource \\"pods/exec\\"'
    status = f'{{"kind":"Status","message":"pods \\"c1-web-2\\" is forbidden: {user}","code":403}}'
    target = Target(TextResponse(403, status))

    code, text = await target.ask("c1", "u1")

    assert code == 400
    assert text.startswith('pods "web" is forbidden: User "system:serviceaccount:other:agent" ')
    assert "kubectl create rolebinding mcs-agent-exec --namespace ns" in text
    assert text.endswith("--serviceaccount other:agent")
    assert target.published == []


async def test_the_error_for_forbidden_logs_does_not_advise_to_allow_exec():
    target = Target(TextResponse(403, '{"kind":"Status","message":"forbidden","code":403}'))

    _, text = await target.ask("c1", "u1", PodStreamSubresource.LOG)

    assert "mcs-agent-exec" not in text
    assert text.endswith("mcs check -n ns")


async def test_a_pod_stream_request_returns_500_if_the_targets_api_server_is_unreachable():
    target = Target(Unreachable("connection refused"))

    assert await target.ask("c1", "u1") == (
        500,
        "cannot reach the API server of the pod's target: connection refused",
    )
