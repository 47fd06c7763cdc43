"""An API server's error becomes a rejection with a reason and the original message."""

import msgspec
import pytest

from mcs.errors import AlreadyExists, Busy, Conflict, Forbidden, Invalid, NotFound, Unreachable
from mcs.kubernetes.kinds import Metadata, Namespace
from mcs.lifecycle import rejections
from mcs.lifecycle.rejections import check_namespace, reject_for_error, reject_name_taken
from mcs.projections.placement import Placement

PLACEMENT = Placement(
    id="u.1",
    uid="u",
    attempt=1,
    source="c1",
    target="c2",
    namespace="default",
    delegate="c1-default-a",
)
QUOTA = 'pods "a" is forbidden: exceeded quota: small, requested: pods=1, used: pods=1'
TERMINATING = (
    'pods "a" is forbidden: unable to create new content in namespace default because it is '
    "being terminated"
)


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (NotFound('namespaces "default" not found'), "NamespaceMissing"),
        (Forbidden(QUOTA), "QuotaExceeded"),
        (Forbidden(TERMINATING), "NamespaceTerminating"),
        (Forbidden("serviceaccounts default not found"), "Forbidden"),
        (Invalid("spec.containers: Required value"), "Invalid"),
    ],
)
def test_a_permanent_api_error_is_reported_as_a_rejection_with_the_api_servers_message(
    error, reason
):
    event = reject_for_error(PLACEMENT, error)

    assert (event.reason, event.message) == (reason, error.message)
    assert (event.placement, event.namespace, event.name) == ("u.1", "default", "c1-default-a")


@pytest.mark.parametrize(
    "error", [Unreachable("gone"), Busy("later"), Conflict("quota moved"), AlreadyExists("there")]
)
def test_a_temporary_error_is_not_a_rejection(error):
    assert reject_for_error(PLACEMENT, error) is None


def test_a_namespace_accepts_delegates_only_if_it_has_the_multicluster_scheduler_label():
    def named(labels):
        return Namespace(metadata=Metadata(name="default", labels=labels))

    opened = {"from.multicluster-scheduler/c1": "enabled"}
    assert check_namespace(PLACEMENT, named({"multicluster-scheduler": "enabled"} | opened)) is None
    assert check_namespace(PLACEMENT, named(None)).reason == "NamespaceNotOptedIn"
    assert check_namespace(PLACEMENT, named({"multicluster-scheduler": "no"})).reason == (
        "NamespaceNotOptedIn"
    )
    assert check_namespace(PLACEMENT, None).reason == "NamespaceMissing"


def test_a_namespace_rejects_remote_pods_from_sources_that_its_labels_do_not_allow():
    closed = Namespace(
        metadata=Metadata(name="default", labels={"multicluster-scheduler": "enabled"})
    )

    rejection = check_namespace(PLACEMENT, closed)

    assert rejection.reason == "SourceNotAccepted"
    command = "kubectl label namespace default from.multicluster-scheduler/c1=enabled"
    assert rejection.message.endswith(command)
    assert check_namespace(msgspec.structs.replace(PLACEMENT, source="c2"), closed) is None


def test_a_placement_is_rejected_if_another_pod_already_has_the_name_of_its_delegate():
    assert reject_name_taken(PLACEMENT).reason == "NameTaken"


@pytest.mark.parametrize(
    ("error", "is_definite", "has_answered"),
    [
        (Forbidden("no"), True, True),
        (Unreachable("failed calling webhook", code=500), True, True),
        (Unreachable("failed calling webhook", code=504), False, True),
        (Unreachable("etcd is full", code=500), False, True),
        (Unreachable("timeout"), False, False),
    ],
)
def test_only_some_errors_prove_that_no_delegate_was_stored(error, is_definite, has_answered):
    assert rejections.is_definite_create_failure(error) is is_definite
    assert (rejections.format_creation_error(error) == error.message) is has_answered
