"""The controller for namespace access, and a patch that removes a namespace's mcs label."""

from mcs.agent.copies.namespace_access import NamespaceAccessController
from tests.support.members import KEYS

PLAIN = {"metadata": {"labels": {"multicluster-scheduler": None}}}


def access(member):
    return NamespaceAccessController(member.cluster, member.clock, "agent", KEYS)
