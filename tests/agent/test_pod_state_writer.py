"""The writer applies only the transitions of the table."""

import pytest

from mcs.agent.pod_state_writer import PodStateWriter
from mcs.errors import Conflict
from mcs.kubernetes.pod_state import PodState
from mcs.names import Keys
from tests.support.pod_states import build_pod_in_state


@pytest.mark.parametrize("state", [PodState.DELEGATING, PodState.REMOTE, PodState.LOCAL])
async def test_a_change_that_is_not_in_the_table_causes_no_request(state):
    writer, pod = PodStateWriter(None, Keys()), build_pod_in_state(state)

    for change in (writer.wait_locally, writer.hold, lambda pod: writer.run_locally(pod, "u.2")):
        with pytest.raises(Conflict, match="does not apply"):
            await change(pod)
