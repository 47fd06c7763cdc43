"""A log in which claims may follow their pods, and shortcuts for the reports about them."""

from mcs.events.decisions import PlacementWithdrawn
from mcs.events.observations import DelegateGone, End, Phase
from mcs.events.volumes import ClaimState, GuestState
from tests.decisions.gang_world import GangWorld
from tests.log_builder import proxy
from tests.support.volume_reports import claim, consent, guest, mounts, offer, profile


class VolumeWorld(GangWorld):
    """A federation in which every cluster may store the claims `data` and `logs` of c1."""

    def __init__(self, *slots, **policy):
        super().__init__(*slots, **policy)
        for cluster in self.epochs:
            self.capacity(cluster, offer(), profile())
        self.capacity("c1", consent("ALL"), claim("data"), claim("logs"))

    def mount(self, uids, claims="data", **fields):
        """Report new pods that mount the same claims."""
        pods = (proxy(uid, dependencies=mounts(*claims.split()), **fields) for uid in uids.split())
        self.proxies("c1", *pods)

    def hold(self, cluster, name="data", state=GuestState.OPEN):
        self.capacity("c1", claim(name, ClaimState.HELD, cluster))
        self.capacity(cluster, guest(name, state))

    def store_in(self, cluster, name="data", **fields):
        self.capacity("c1", claim(name, ClaimState.REMOTE, cluster))
        self.capacity(cluster, guest(name, **fields))

    def stall(self, uids):
        self.report(uids, Phase.PENDING, node="", problem="cannot provision")

    def withdraw(self):
        """Return the UIDs of the pods that the next cycles withdraw."""
        return sorted(each.uid for each in self.settle() if isinstance(each, PlacementWithdrawn))

    def delete_delegates(self, uids, end=End.DELETED):
        for uid in uids.split():
            latest = self.get_placement(uid)
            gone = DelegateGone(placement=latest.id, namespace="default", name="d", end=end)
            self.delegates(latest.target, "c1", gone)

    def get_placement(self, uid):
        return self.state.ledger.get_latest_placement(uid)
