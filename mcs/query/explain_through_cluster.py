"""Explains a pod or a workload through the API server, for `kubectl mcs why`."""

from __future__ import annotations

import contextlib

from mcs.errors import Forbidden
from mcs.query.errors import NotInLog
from mcs.query.explain_by_name import reject_claim
from mcs.query.pods.references import NameArgument
from mcs.query.scoped.client import ScopedQueryClient
from mcs.query.why.answer import WhyAnswer


async def explain_through_cluster(
    client: ScopedQueryClient, name: NameArgument, at: str = ""
) -> WhyAnswer:
    """Explain a pod or a workload through the API server, for a user who has only a kubeconfig.

    An argument such as `job/a` can be `KIND/NAME` or `NAMESPACE/NAME`. The more likely
    interpretation is queried first. The user is rarely allowed to query the namespace of the less
    likely interpretation, and each denied query appears in the cluster's audit log.

    Raises:
        NotInLog: The argument matches neither a pod nor a workload.
        Forbidden: The user may not list pods in the namespace that was queried first.
    """
    try:
        return await client.why(name.likeliest, at)
    except (NotInLog, Forbidden):
        for reference in (each for each in name.meanings if each != name.likeliest):
            with contextlib.suppress(NotInLog, Forbidden):
                answer = await client.why(reference, at)
                # If the log does not record a workload's kind, any prefix matches, and the answer
                # repeats the argument, such as `ml/train`. Ignore such an answer, because `ml` is
                # more likely a namespace than a kind. The first query's error is raised instead.
                typed = f"{reference.kind}/{reference.name}"
                if answer.workload is None or answer.workload.workload != typed:
                    return answer
        reject_claim(name)
        raise
