"""The decisions that an earlier version made in a full fleet are recomputed byte for byte (I4)."""

import pytest

from mcs.query.audit.verify import verify_streams
from tests.seeds.recorded_logs import FOLDER, read_log


@pytest.mark.parametrize("path", sorted(FOLDER.iterdir()), ids=lambda path: path.name)
async def test_every_cycle_of_a_recorded_simulation_is_recomputed_byte_for_byte(path):
    result = await verify_streams(read_log(path), now_s=0)

    assert result.has_no_differences, result.differences
    assert result.is_fully_verified
    assert result.counts.cycles > 30
