"""Tests for looking up the agent's user name."""

import pytest

from mcs.agent.webhook.identity import SELF_SUBJECT_REVIEWS, SelfSubjectReview, fetch_own_username
from mcs.errors import Forbidden, Unreachable
from tests.support.clocks import LeapingClock


class Server:
    """A fake API server that returns the given responses in order."""

    def __init__(self, *answers):
        self.answers = list(answers)

    async def create(self, kind, manifest):
        assert (kind, manifest["kind"]) == (SELF_SUBJECT_REVIEWS, "SelfSubjectReview")
        answer = self.answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        import msgspec

        return msgspec.json.decode(answer, type=SelfSubjectReview)


NAMED = b'{"status":{"userInfo":{"username":"system:serviceaccount:mcs-system:mcs-agent"}}}'


async def test_an_agent_gets_its_own_user_name_from_the_api_server():
    assert await fetch_own_username(Server(NAMED), LeapingClock()) == (
        "system:serviceaccount:mcs-system:mcs-agent"
    )


async def test_the_user_name_lookup_is_retried_while_the_api_server_is_down():
    clock = LeapingClock()

    assert await fetch_own_username(Server(Unreachable("down"), Unreachable("down"), NAMED), clock)
    assert len(clock.slept) == 2


async def test_the_user_name_lookup_is_not_retried_if_the_api_server_forbids_it():
    with pytest.raises(Forbidden):
        await fetch_own_username(Server(Forbidden("no")), LeapingClock())
