"""The controller for namespace access, and a patch that removes a namespace's mcs label."""

from mcs.agent.copies.namespace_access import NamespaceAccessController
from tests.support.members import KEYS

PLAIN = {"metadata": {"labels": {"multicluster-scheduler": None}}}


def access(member, *, is_source=False):
    return NamespaceAccessController(
        member.cluster, member.clock, "agent", KEYS, is_source=is_source
    )
