"""The source's side of lending, which issues the tokens of remote pods.

A target receives a pod's tokens only while the log shows the pod as placed there, and while the
labels in the source lend the pod's ServiceAccount to that target. The source keeps no state, so a
new leader can renew every token.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final, NamedTuple

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.copies.messages import map_concurrently
from mcs.agent.identity.messages import BATCH_SIZE, LentTokens
from mcs.errors import BadManifest, ClusterError, NotFound
from mcs.kubernetes.consent import includes_target, list_targets_of_accounts, list_targets_of_object
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import CONFIG_MAPS, NAMESPACES, SERVICE_ACCOUNTS, Pod
from mcs.kubernetes.objects.dependencies import DEFAULT_ACCOUNT
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.identity import CA_KEY, MAX_TOKEN_LIFETIME_S, ROOT_CA, list_lent_tokens
from mcs.kubernetes.pods.tokens import (
    TOKEN_REQUESTS,
    TOKEN_SUBRESOURCE,
    build_token_request,
    read_token_lifetime_s,
)
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.names import NAMESPACE_ENABLED, TARGET_LABELS
from mcs.projections.ledger import Ledger
from mcs.runtime.overdue_proxies import is_overdue, parse_deadline_s

# The most audiences of one pod. Each costs a request to the API server at every renewal.
MAX_AUDIENCES: Final = 16


class _Account(NamedTuple):
    namespace: str
    name: str


class TokenIssuer:
    """A handler that sends targets the tokens of the pods that they run for this source.

    `ledger` holds the placements of this cluster's proxies, and is current once `ready` is set.
    """

    def __init__(self, context: AgentContext, ledger: Ledger, ready: asyncio.Event) -> None:
        self._has_relay = context.settings.relay
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._pods = context.pods
        self._ledger = ledger
        self._ready = ready

    async def handle_request(self, requester: str, payload: bytes) -> bytes:
        """Return the encoded `LentTokens` for each proxy uid in an encoded list."""
        uids = msgspec.msgpack.decode(payload, type=list[str])[:BATCH_SIZE]
        proxies = [self._find_proxy(requester, uid) for uid in uids]
        accounts = list({_get_account(proxy) for proxy in proxies if proxy is not None})
        checked = await map_concurrently(lambda item: self._check(requester, item), accounts)
        results = dict(zip(accounts, checked, strict=True))

        async def respond(proxy: Pod | None) -> LentTokens:
            if proxy is None:
                return LentTokens(error=f"it has no such pod with a lent identity in {requester}")
            result = results[_get_account(proxy)]
            return result if result.error else await self._issue(proxy, result.files)

        return msgspec.msgpack.encode(await map_concurrently(respond, proxies))

    def _find_proxy(self, requester: str, uid: str) -> Pod | None:
        """Return a proxy if the requesting cluster runs it with the identity of this source."""
        # While the log is being read, the ledger can show a placement that has long ended.
        if not self._ready.is_set():
            return None
        proxy, live = self._pods.proxies.get(uid), self._ledger.get_live_placement(uid)
        if proxy is None or live is None or get_phase(proxy).ended:
            return None
        # The API server still issues tokens for such a pod, and a cloud provider would accept them.
        if is_overdue(parse_deadline_s(proxy.metadata), self._clock.now()):
            return None
        return proxy if live.target == requester and live.uses_source_identity else None

    async def _check(self, target: str, account: _Account) -> LentTokens:
        """Return the CA certificate if an account is lent to `target`, or else an error."""
        if not self._has_relay:
            return LentTokens(error="its agent runs without --relay", is_refused=True)
        try:
            if not await self._is_lent(target, account):
                error = (
                    f"it does not lend ServiceAccount {account.namespace}/{account.name} to "
                    f"{target}. To lend it, label it {TARGET_LABELS}{target}={NAMESPACE_ENABLED}"
                )
                return LentTokens(error=error, is_refused=True)
            root = await self._cluster.read(CONFIG_MAPS, ROOT_CA, namespace=account.namespace)
        except ClusterError as error:
            return LentTokens(error=str(error))
        return LentTokens(files={CA_KEY: str(get_dict(root, "data").get(CA_KEY, ""))})

    async def _is_lent(self, target: str, account: _Account) -> bool:
        # The labels are not taken from a cache, so that withdrawn consent applies at once.
        with contextlib.suppress(NotFound):
            namespace = await self._cluster.get(NAMESPACES, account.namespace)
            if includes_target(list_targets_of_accounts(namespace.metadata.labels), target):
                return True
            found = await self._cluster.get(
                SERVICE_ACCOUNTS, account.name, namespace=account.namespace
            )
            return includes_target(list_targets_of_object(found.metadata.labels), target)
        return False

    async def _issue(self, proxy: Pod, other_files: dict[str, str]) -> LentTokens:
        """Request each token that a proxy projects, and return the tokens with `other_files`."""
        files, shortest_s = dict(other_files), MAX_TOKEN_LIFETIME_S
        account = _get_account(proxy)
        try:
            tokens = list_lent_tokens(reconstruct_user_pod(proxy, self._keys).spec)
            if len(tokens) > MAX_AUDIENCES:
                error = (
                    f"the pod has {len(tokens)} token audiences, but the limit is {MAX_AUDIENCES}"
                )
                return LentTokens(error=error, is_refused=True)
            for key, wanted in tokens.items():
                response = await self._cluster.create(
                    TOKEN_REQUESTS,
                    build_token_request(wanted, proxy),
                    namespace=account.namespace,
                    name=account.name,
                    subresource=TOKEN_SUBRESOURCE,
                )
                lifetime_s = read_token_lifetime_s(response.status.token)
                if lifetime_s is None or lifetime_s > MAX_TOKEN_LIFETIME_S:
                    error = "its API server issued a token that does not expire within an hour"
                    return LentTokens(error=error, is_refused=True)
                files[key], shortest_s = response.status.token, min(shortest_s, int(lifetime_s))
        except (BadManifest, ClusterError) as failure:
            return LentTokens(error=str(failure))
        return LentTokens(files=files, lifetime_s=shortest_s)


def _get_account(proxy: Pod) -> _Account:
    return _Account(proxy.metadata.namespace, proxy.spec.service_account_name or DEFAULT_ACCOUNT)
