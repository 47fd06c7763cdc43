"""Messages for users name the cluster and the reason."""

from mcs.events.decisions import Insufficient, ProxyEvicted, TerminationCause
from mcs.lifecycle.user_messages import MAX_MESSAGE, build_proxy_notice
from mcs.projections.placement import Placement
from tests.decisions.placements import ID, UID, deferred, observed, placed, rejected, withdrawn
from tests.log_builder import excluded


def test_the_event_of_a_placement_names_the_delegate():
    notice = build_proxy_notice(placed())

    assert (notice.type, notice.reason, notice.about) == ("Normal", "Placed", ID)
    assert notice.message == "goes to cluster c2, as default/c1-default-a"  # it may not run yet


def test_a_deferral_gives_each_clusters_reason_in_order_of_names():
    notice = build_proxy_notice(
        deferred(c3=Insufficient(resource="cpu"), c2=excluded("cluster-cordoned"))
    )

    assert (notice.type, notice.reason) == ("Warning", "Deferred")
    assert notice.message.index("c2: cluster cordoned") < notice.message.index("c3: ")


def test_a_rejection_has_the_api_servers_message():
    placement = Placement(id=ID, uid=UID, attempt=1, target="c2")

    notice = build_proxy_notice(rejected(message="exceeded quota: small"), placement)

    assert notice.type == "Warning"
    assert notice.message == "cluster c2 rejected it: QuotaExceeded: exceeded quota: small"


def test_the_kubernetes_event_for_a_withdrawal_or_eviction_states_the_cause():
    evicted = ProxyEvicted(
        uid=UID,
        source="c1",
        namespace="default",
        name="a",
        placement=ID,
        reason=TerminationCause.DELEGATE_DELETED,
    )

    placement = Placement(id=ID, uid=UID, attempt=1, seen=observed(problem='secret "x" not found'))
    leaving = build_proxy_notice(withdrawn(reason=TerminationCause.CANNOT_START), placement)
    assert leaving.message == 'leaves cluster c2: secret "x" not found'
    assert "delegate deleted" in build_proxy_notice(evicted).message


def test_a_message_is_shortened_to_the_api_servers_limit():
    notice = build_proxy_notice(rejected(message="x" * 2000))

    assert len(notice.message) == MAX_MESSAGE
