"""Creates and repairs the registration of the webhooks, and knows the paths that it has."""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import Sequence
from typing import Final

from mcs.errors import AlreadyExists, ClusterError, Forbidden, NotFound
from mcs.kubernetes.admission.registration import (
    ANSWERS,
    WEBHOOK,
    Service,
    Url,
    drift,
    registered_paths,
    registered_word,
    webhook_configuration,
)
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import WEBHOOKS
from mcs.kubernetes.status.rollout import DEPLOYMENTS, missing
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.settings import SOURCE, TARGET

READ_S: Final = 1.0  # at least between two readings because of unknown paths
_NEVER: Final = float("-inf")
_logger: Final = logging.getLogger(__name__)


class Registration:
    """The webhooks of a cluster with these ``roles``, which API servers reach ``at`` an address.

    ``home``: see ``webhook_configuration``. ``writes``: create and repair the registration;
    otherwise it is only checked. ``agents``: namespace and name of the Deployment that serves the
    webhooks; None: this process does.
    """

    def __init__(
        self,
        cluster: Cluster,
        keys: Keys,
        clock: Clock,
        *,
        at: Url | Service,
        roles: Sequence[str] = (SOURCE, TARGET),
        home: str = "",
        writes: bool = True,
        agents: tuple[str, str] | None = None,
    ) -> None:
        self._registered = False
        self._cluster = cluster
        self._keys = keys
        self._clock = clock
        self._at = at
        self._roles = roles
        self._home = home
        self._writes = writes
        self._agents = agents
        self._paths: tuple[frozenset[str], ...] = ()  # as read last, and before that
        self._read_s = _NEVER
        self._reading = asyncio.Lock()

    def missing(self) -> str:
        """Why API servers do not call the webhooks yet, or nothing."""
        return "" if self._registered else "the webhook is not registered yet"

    async def is_registered(self, path: str) -> bool:
        """Whether API servers call this path. An unknown one may be new: the registration is read.

        After a change, some API servers call the paths of before for a moment.
        """
        asked_s = self._clock.monotonic()
        if not self._knows(path):
            async with self._reading:
                if self._read_s <= asked_s:  # else somebody else has read it since
                    await self._clock.sleep(max(0.0, self._read_s + READ_S - asked_s))
                    try:
                        await self._read()
                    except ClusterError as error:
                        _logger.warning("cannot read which paths are registered: %s", error)
        return self._knows(path)

    def _knows(self, path: str) -> bool:
        return any(path in paths for paths in self._paths)

    async def _read(self) -> Json:
        """The registration; empty if there is none."""
        self._read_s = self._clock.monotonic()
        try:
            found = await self._cluster.read(WEBHOOKS, WEBHOOK)
        except NotFound:
            found = {}
        self._know(found)
        return found

    def _know(self, registered: Json) -> None:
        self._paths = (registered_paths(registered), *self._paths[:1])

    async def ensure_webhook(self, ca_bundle: bytes) -> None:
        """Register the webhooks with the certificate authorities of ``ca_bundle`` (PEM).

        Raises:
            ClusterError: the API server refused, or the registration is wrong and only checked.
        """
        found = await self._read()
        word = registered_word(found) or await self._new_word()
        wanted = self._wanted(ca_bundle, word, self._home)
        if not self._writes and drift(wanted, found):
            wanted = self._wanted(ca_bundle, word, "")  # who writes it may refuse them
        if not found:
            await self._create(wanted)
        elif patch := drift(wanted, found):
            await self._repair(patch)
        if registered_paths(wanted) not in self._paths[:1]:
            self._know(wanted)
        self._registered = True

    def _wanted(self, ca_bundle: bytes, word: str, home: str) -> Json:
        return webhook_configuration(
            *(self._at, ca_bundle, self._keys),
            source=SOURCE in self._roles,
            target=TARGET in self._roles,
            home=home,
            word=word,
        )

    async def _new_word(self) -> str:
        """A random end for the paths; none as long as older agents may be asked there."""
        if not self._writes:
            return ""
        if self._agents is not None:
            namespace, name = self._agents
            try:
                serving = await self._cluster.get(DEPLOYMENTS, name, namespace=namespace)
            except ClusterError as error:
                _logger.warning("the webhooks' paths get no secret word yet: %s", error)
                return ""
            answering = serving.spec.template.metadata.annotations or {}
            if missing(serving) or not ANSWERS.items() <= answering.items():
                return ""
        return uuid.uuid4().hex

    async def _create(self, wanted: Json) -> None:
        if not self._writes:
            raise _advice("missing")
        try:
            await self._cluster.create(WEBHOOKS, wanted)
        except AlreadyExists:  # another replica was first
            if patch := drift(wanted, await self._cluster.read(WEBHOOKS, WEBHOOK)):
                await self._repair(patch)
        except Forbidden as error:
            raise _advice(f"missing, and may not be created here: {error.message}") from error
        else:
            _logger.info("registered the webhooks")

    async def _repair(self, patch: Json) -> None:
        if not self._writes:
            raise _advice("not that of this version, or does not trust the webhook's certificate")
        await self._cluster.patch(WEBHOOKS, WEBHOOK, patch)
        _logger.info("repaired the registration of the webhooks")


def _advice(state: str) -> Forbidden:
    return Forbidden(
        f"MutatingWebhookConfiguration {WEBHOOK} is {state}; apply the output of `mcs manifests "
        f"agent`, and look at the log of mcs-cert-controller",
        code=403,
    )
