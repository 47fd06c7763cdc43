"""The checks of I17 report forked, replaced and wrongly deleted disks."""

from types import SimpleNamespace

import pytest

from mcs.kubernetes.kinds import Metadata, Pod
from mcs.testing.storage.provisioner import SimulatedDisk
from simulator.checkers.violations import Violation, Violations
from simulator.volumes.datasets import ORIGIN, DatasetChecker


class UsedClaim:
    """The claim c1/a, whose first pod has started in c2."""

    def __init__(self):
        self.violations = Violations(SimpleNamespace(monotonic=lambda: 0))
        self.checker = DatasetChecker({}, self.violations, set())
        self.dataset = self.checker.add("c1", "a", is_retained=False)
        self.disk = SimulatedDisk("c2", "first", "guest", self.dataset.size)
        self.start_pod(self.disk)

    def start_pod(self, disk, origin="c1 0"):
        disk.pods.append(Pod(metadata=Metadata(annotations={ORIGIN: origin})))
        self.checker.check_start(disk.pods[-1], {"a": disk})
        self.violations.check()


@pytest.mark.parametrize(
    ("is_deleted", "text"), [(False, "second volume"), (True, "empty replacement")]
)
def test_a_second_disk_for_a_claim_is_reported(is_deleted, text):
    claim = UsedClaim()
    claim.start_pod(claim.disk)
    claim.disk.is_deleted = is_deleted

    with pytest.raises(Violation, match=text):
        claim.start_pod(SimulatedDisk("c2", "second", "guest", claim.dataset.size))


@pytest.mark.parametrize("origin", ["c3 0", "c1 6"])
def test_a_disk_of_another_source_or_of_an_earlier_claim_is_reported(origin):
    claim = UsedClaim()
    claim.dataset.gone_s = 5

    with pytest.raises(Violation, match="belongs to"):
        claim.start_pod(claim.disk, origin)


@pytest.mark.parametrize(
    ("facts", "is_allowed"),
    [
        ({"is_discarded": True, "gone_s": 1}, True),
        ({"is_discarded": True, "gone_s": 1, "is_retained": True}, False),
        ({"is_discarded": True}, False),
        ({"gone_s": 1}, False),
        ({"destroyed_in": {"c2"}}, True),
        ({"destroyed_in": {"c3"}}, False),
    ],
)
def test_only_a_person_may_cause_the_deletion_of_a_used_disk(facts, is_allowed):
    claim = UsedClaim()
    vars(claim.dataset).update(facts)

    claim.checker.check_deletion(claim.disk)

    assert [each.invariant for each in claim.violations.found] == ([] if is_allowed else ["I17"])
