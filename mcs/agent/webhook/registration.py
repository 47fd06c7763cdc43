"""Creation and repair of the MutatingWebhookConfiguration, and tracking of its URL paths.

The paths end in a random suffix. The webhook server accepts only registered paths, so a client that
cannot read the configuration cannot call the webhooks.
"""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import Sequence
from typing import Final, NamedTuple

from mcs.admission.bypass import add_bypass, is_bypassed, remove_bypass
from mcs.admission.registration import (
    AKS_OPT_OUT_ANNOTATION,
    SECRET_PATHS_ANNOTATION,
    WEBHOOK,
    WebhookService,
    WebhookUrl,
    build_webhook_configuration,
    find_exposed_path_token,
    find_query_path_secret,
    find_webhook_path_secret,
    list_exposed_webhook_paths,
    list_registered_webhook_paths,
)
from mcs.errors import AlreadyExists, ClusterError, Forbidden, NotFound
from mcs.kubernetes.drift import build_drift_patch
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import WEBHOOKS
from mcs.kubernetes.status.rollout import DEPLOYMENTS, describe_pending_rollout
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.settings import SOURCE, TARGET

# The minimum interval between two reads of the webhook configuration. The limit is needed because
# every admission request with an unknown URL path triggers a read.
MIN_READ_INTERVAL_S: Final = 1.0
_NEVER: Final = float("-inf")
_logger: Final = logging.getLogger(__name__)


class _PathTokens(NamedTuple):
    """The random tokens at the end of the webhooks' URL paths.

    Attributes:
        secret: The token of the admission webhooks with `failurePolicy: Ignore`.
        exposed: The token of the webhooks with `failurePolicy: Fail`. Users can see it in errors.
        query: The token of the webhook that answers `kubectl mcs`.
    """

    secret: str
    exposed: str
    query: str


class WebhookRegistration:
    """The MutatingWebhookConfiguration that makes API servers call the agent's webhooks.

    Args:
        cluster: The API server.
        keys: The names of the mcs labels and annotations.
        clock: The source of time.
        at: The URL or Service at which API servers reach the webhooks.
        roles: The roles of the cluster, which determine the webhooks that it needs.
        home: The cluster name if elected pods may run locally while no agent responds, otherwise
            "".
        writes: Whether to create and repair the configuration. If False, it is only verified.
        agents: The namespace and name of the Deployment that serves the webhooks, or None if this
            process serves them.
    """

    def __init__(
        self,
        cluster: Cluster,
        keys: Keys,
        clock: Clock,
        *,
        at: WebhookUrl | WebhookService,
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
        # The webhook URL paths from the last two reads of the configuration, newest first.
        self._paths: tuple[frozenset[str], ...] = ()
        self._exposed: tuple[frozenset[str], ...] = ()
        self._read_s = _NEVER
        self._reading = asyncio.Lock()

    def get_unready_reason(self) -> str:
        """Return why API servers do not call the webhooks yet, or "" once they are registered."""
        return "" if self._registered else "the webhook is not registered yet"

    async def is_registered(self, path: str) -> bool:
        """Return whether a URL path belongs to a registered webhook.

        An unknown path may be new, so the configuration is read again. The previous paths stay
        valid, because some API servers keep calling them briefly after a change.
        """
        requested_s = self._clock.monotonic()
        if not self._is_known_path(path):
            async with self._reading:
                # While this request waited for the lock, another request might have read the
                # webhook configuration. Read the configuration only if the last read started before
                # this request arrived.
                if self._read_s <= requested_s:
                    await self._clock.sleep(
                        max(0.0, self._read_s + MIN_READ_INTERVAL_S - requested_s)
                    )
                    try:
                        await self._read()
                    except ClusterError as error:
                        _logger.warning(
                            "cannot read the webhook configuration to validate a request's URL: %s",
                            error,
                        )
        return self._is_known_path(path)

    def is_exposed(self, path: str) -> bool:
        """Return whether users can learn a webhook's URL path from the API server's errors.

        A request for such a path may come from a user instead of the API server.
        """
        return any(path in paths for paths in self._exposed)

    def _is_known_path(self, path: str) -> bool:
        return any(path in paths for paths in self._paths)

    async def _read(self) -> Json:
        """Read the webhook configuration and remember its URL paths. Return {} if it is missing."""
        self._read_s = self._clock.monotonic()
        try:
            current = await self._cluster.read(WEBHOOKS, WEBHOOK)
        except NotFound:
            current = {}
        self._remember_paths(current)
        return current

    def _remember_paths(self, registered: Json) -> None:
        self._paths = (list_registered_webhook_paths(registered), *self._paths[:1])
        self._exposed = (list_exposed_webhook_paths(registered), *self._exposed[:1])

    async def ensure_webhook(self, ca_bundle: bytes) -> None:
        """Create, repair or verify the webhook configuration for the PEM-encoded `ca_bundle`.

        Raises:
            ClusterError: The API server refused a request, or the configuration is wrong and this
                process may not repair it.
        """
        current = await self._read()
        tokens = await self._choose_tokens(current)
        desired = self._build_desired(ca_bundle, tokens, self._home)
        if not self._writes and self._build_patch(desired, current):
            # The webhook configuration has two valid variants: while no agent responds, elected
            # pods are either admitted or denied. This process only verifies the configuration and
            # does not choose the variant. The first variant did not match, so compare with the
            # variant that denies elected pods.
            desired = self._build_desired(ca_bundle, tokens, "")
        if not current:
            await self._create(desired)
        elif patch := self._build_patch(desired, current):
            await self._repair(patch)
        if list_registered_webhook_paths(desired) not in self._paths[:1]:
            self._remember_paths(desired)
        self._registered = True

    def _build_patch(self, desired: Json, current: Json) -> Json:
        patch = build_drift_patch(desired, remove_bypass(current)) or {}
        if patch and is_bypassed(current):
            patch = add_bypass(patch)
        # The webhooks also work without the AKS annotation. An agent that only reads the
        # configuration therefore does not wait for that annotation.
        annotations = get_dict(get_dict(current, "metadata"), "annotations")
        if self._writes and AKS_OPT_OUT_ANNOTATION not in annotations:
            patch["metadata"] = desired["metadata"]
        if patch:
            # The precondition keeps a repair from undoing a concurrent `mcs cluster off` or `on`.
            version = get_dict(current, "metadata").get("resourceVersion")
            patch["metadata"] = {**get_dict(patch, "metadata"), "resourceVersion": version}
        return patch

    def _build_desired(self, ca_bundle: bytes, tokens: _PathTokens, home: str) -> Json:
        return build_webhook_configuration(
            *(self._at, ca_bundle, self._keys),
            source=SOURCE in self._roles,
            target=TARGET in self._roles,
            home=home,
            word=tokens.secret,
            exposed_token=tokens.exposed,
            query_secret=tokens.query,
        )

    async def _choose_tokens(self, current: Json) -> _PathTokens:
        """Return the tokens for the webhook paths.

        The registered tokens are reused. If this process writes the webhook configuration, it
        replaces any token that is missing or has leaked.
        """
        secret, exposed = find_webhook_path_secret(current), find_exposed_path_token(current)
        query = find_query_path_secret(current)
        if not self._writes:
            return _PathTokens(secret, exposed, query)
        # Earlier versions used one token for all webhooks, which users may have seen. That token
        # stays on the mandatory webhooks, so that no request fails during an upgrade.
        if not exposed or secret in ("", exposed):
            exposed = exposed or await self._generate_suffix()
            secret = uuid.uuid4().hex if exposed else ""
        return _PathTokens(secret, exposed, query or uuid.uuid4().hex)

    async def _generate_suffix(self) -> str:
        """Return a random suffix for the webhook URLs, or "" while older agents may serve them."""
        if self._agents is not None:
            namespace, name = self._agents
            try:
                deployment = await self._cluster.get(DEPLOYMENTS, name, namespace=namespace)
            except ClusterError as error:
                _logger.warning(
                    "cannot read the agent Deployment, so the webhook URLs are not protected by "
                    "a random suffix yet: %s",
                    error,
                )
                return ""
            annotations = deployment.spec.template.metadata.annotations or {}
            if (
                describe_pending_rollout(deployment)
                or not SECRET_PATHS_ANNOTATION.items() <= annotations.items()
            ):
                return ""
        return uuid.uuid4().hex

    async def _create(self, desired: Json) -> None:
        if not self._writes:
            raise _make_error("missing")
        try:
            await self._cluster.create(WEBHOOKS, desired)
        # Another replica created the configuration first.
        except AlreadyExists:
            if patch := self._build_patch(desired, await self._cluster.read(WEBHOOKS, WEBHOOK)):
                await self._repair(patch)
        except Forbidden as error:
            raise _make_error(f"missing and cannot be created: {error.message}") from error
        else:
            _logger.info("registered the webhooks")

    async def _repair(self, patch: Json) -> None:
        if not self._writes:
            raise _make_error("outdated, or does not trust the webhook's certificate")
        await self._cluster.patch(WEBHOOKS, WEBHOOK, patch)
        _logger.info("repaired the webhook configuration")


def _make_error(state: str) -> Forbidden:
    return Forbidden(
        f"MutatingWebhookConfiguration {WEBHOOK} is {state}: "
        f"run `mcs install` or `helm upgrade` again, and check the log of mcs-cert-controller",
        code=403,
    )
