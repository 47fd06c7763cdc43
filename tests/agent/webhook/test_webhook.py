import asyncio
import logging

import pytest

from mcs.agent.webhook.certificates import ServingCertificate
from mcs.agent.webhook.webhook import INTERVAL_S, RETRY_S, WebhookController
from mcs.errors import BadSettings, Unreachable


class Deeds(list):
    """A fake server and registration that records calls, and raises `failing` once."""

    failing = None

    async def serve_with_certificate(self, certificate, key):
        self.append(("serve", certificate, key))

    async def ensure_webhook(self, ca_bundle):
        error, self.failing = self.failing, None
        if error:
            raise error
        self.append(("register", ca_bundle))


class Source:
    def __init__(self):
        self.material = ServingCertificate(certificate=b"c", key=b"k", ca_bundle=b"ca")

    async def load_or_renew(self):
        if isinstance(self.material, Exception):
            raise self.material
        return self.material


class Clock:
    """A clock that skips sleeps, and cancels the caller after a given number of them."""

    def __init__(self, waits):
        self.waits = waits
        self.slept = []

    async def sleep(self, seconds):
        self.slept.append(seconds)
        if len(self.slept) == self.waits:
            raise asyncio.CancelledError


def made(waits=1):
    deeds, source, clock = Deeds(), Source(), Clock(waits)
    return WebhookController(deeds, source, deeds, clock), deeds, source, clock


async def run(webhook):
    with pytest.raises(asyncio.CancelledError):
        await webhook.run()


async def test_the_webhook_server_starts_serving_before_the_webhook_is_registered():
    webhook, deeds, _, _ = made()

    await webhook.reconcile()

    assert deeds == [("serve", b"c", b"k"), ("register", b"ca")]


async def test_a_webhook_controller_without_a_server_only_registers_the_webhooks():
    deeds = Deeds()

    await WebhookController(None, Source(), deeds, Clock(1)).reconcile()

    assert deeds == [("register", b"ca")]


async def test_a_webhook_reconcile_checks_the_registration_but_reloads_no_unchanged_certificate():
    webhook, deeds, _, clock = made(waits=3)

    await run(webhook)

    assert [deed[0] for deed in deeds] == ["serve", "register", "register", "register"]
    assert clock.slept == [INTERVAL_S] * 3


async def test_a_renewed_webhook_certificate_is_served_after_the_next_reconcile():
    webhook, deeds, source, _ = made()
    await webhook.reconcile()
    source.material = ServingCertificate(certificate=b"c2", key=b"k2", ca_bundle=b"ca")

    await webhook.reconcile()

    assert ("serve", b"c2", b"k2") in deeds


@pytest.mark.parametrize("error", [Unreachable("away"), BadSettings("no secret")])
async def test_a_failed_webhook_reconcile_is_logged_and_retried(error, caplog):
    webhook, deeds, _, clock = made(waits=2)
    deeds.failing = error

    with caplog.at_level(logging.WARNING):
        await run(webhook)

    assert clock.slept == [RETRY_S, INTERVAL_S]
    assert str(error) in caplog.text
    assert deeds[-1] == ("register", b"ca")


async def test_the_old_certificate_is_served_while_no_new_one_is_available(caplog):
    webhook, deeds, source, _ = made(waits=1)
    await webhook.reconcile()
    source.material = Unreachable("away")

    await run(webhook)

    assert len(deeds) == 2
