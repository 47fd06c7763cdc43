"""An informer for the TenancyPolicy, and for the namespace names that its patterns cover."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

import msgspec

from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.events.observations import ObjectObserved
from mcs.events.tenancy import NAMESPACE_NAME, TAKEN_NAMES_SCOPE, TENANCY_POLICY, TakenName
from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.objects.tenancy import (
    POLICY_NAME,
    SourceRule,
    describe_taken_name,
    find_source_rule,
    get_tenancy_policy_kind,
    resolve_source_rules,
)
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer
from mcs.runtime.retry import retry

# The interval at which the agent looks for the CRD while that is not installed.
POLL_WHEN_ABSENT_S: Final = 60.0

_Rules = dict[str, SourceRule]
_logger = logging.getLogger(__name__)


class TenancyInformer:
    """A cache of the cluster's TenancyPolicy, and of the observations that follow from it.

    `notify` receives the old and the new observation of each change, and must not block or raise.

    Attributes:
        reported: The current observations, by kind and name.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        keys: Keys,
        notify: Callable[[ObjectObserved | None, ObjectObserved | None], None],
    ) -> None:
        self.reported: dict[tuple[str, str], ObjectObserved] = {}
        self._is_policy_known = asyncio.Event()
        self._cluster = cluster
        self._clock = clock
        self._notify = notify
        self._kind = get_tenancy_policy_kind(keys)
        self._rules: _Rules = {}
        self._policies = Informer(
            cluster,
            self._kind,
            clock,
            keep=lambda policy: (
                resolve_source_rules(policy) if policy.metadata.name == POLICY_NAME else None
            ),
            on_change=lambda _before, after: self._set_rules(after),
        )
        self._namespaces = Informer(
            cluster,
            NAMESPACES,
            clock,
            keep=lambda namespace: (namespace.metadata.name, describe_taken_name(namespace)),
            on_change=self._on_namespace,
        )

    async def watch_namespaces(self) -> None:
        """List and watch the namespaces until cancelled."""
        await self._namespaces.run()

    async def watch_policy(self) -> None:
        """List and watch the policy until cancelled."""
        # An informer would report an error every few seconds while the CRD is missing.
        while (rules := await self._fetch_rules_with_retries()) is None:
            self._is_policy_known.set()
            await self._clock.sleep(POLL_WHEN_ABSENT_S)
        self._set_rules(rules)
        self._is_policy_known.set()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._policies.run())
            await self._policies.synced.wait()
            # The informer reports no change if the policy was deleted before its first list.
            self._set_rules(self._policies.objects.get("", {}).get(POLICY_NAME))

    async def wait_until_synced(self) -> None:
        """Wait until the policy and the namespaces have been listed."""
        await self._namespaces.synced.wait()
        await self._is_policy_known.wait()

    async def fetch_rule(self, source: str) -> SourceRule:
        """Return the rule for a source. It is read from the API server until the cache is filled.

        Raises:
            ClusterError: The policy cannot be read. A later attempt may succeed.
        """
        rules = self._rules if self._is_policy_known.is_set() else await self._fetch_rules()
        return find_source_rule(rules or {}, source)

    async def _fetch_rules_with_retries(self) -> _Rules | None:
        return await retry(
            self._fetch_rules,
            self._clock,
            on=ClusterError,
            what="cannot read the TenancyPolicy",
            wait_s=0.1,
            max_wait_s=10.0,
        )

    async def _fetch_rules(self) -> _Rules | None:
        """Read the rules, or return None if the manifests that define the policy are missing."""
        try:
            listed = await self._cluster.list(self._kind, fields=f"metadata.name={POLICY_NAME}")
        except (NotFound, Forbidden) as error:
            _logger.warning(
                "no TenancyPolicy applies, because the agent cannot read it (%s): apply `mcs "
                "manifests agent` again",
                error,
            )
            return None
        return resolve_source_rules(listed.items[0]) if listed.items else {}

    def _set_rules(self, rules: _Rules | None) -> None:
        before, self._rules = self._rules, rules or {}
        if before == self._rules:
            return
        for name, taken in self._namespaces.objects.get("", {}).values():
            self._report_name(name, taken)
        for source in sorted({*before, *self._rules}):
            rule = self._rules.get(source)
            value = None if rule is None else msgspec.json.encode(rule.reported).decode()
            self._report(TENANCY_POLICY, source, "", value)
            if rule is not None and rule.reported.problem:
                _logger.error(
                    "pods of %s are refused until its entry in the TenancyPolicy is corrected: %s",
                    source,
                    rule.reported.problem,
                )

    def _on_namespace(
        self, before: tuple[str, TakenName] | None, after: tuple[str, TakenName] | None
    ) -> None:
        if after is not None:
            self._report_name(*after)
        elif before is not None:
            self._report(NAMESPACE_NAME, before[0], TAKEN_NAMES_SCOPE, None)

    def _report_name(self, name: str, taken: TakenName) -> None:
        rules = self._rules.values()
        matters = taken.created_for or any(rule.reported.matches(name) for rule in rules)
        self._report(NAMESPACE_NAME, name, TAKEN_NAMES_SCOPE, taken.encode() if matters else None)

    def _report(self, kind: str, name: str, scope: str, value: str | None) -> None:
        """Set an observation, or remove it if `value` is None."""
        before, after = self.reported.pop((kind, name), None), None
        if value is not None:
            after = ObjectObserved(kind=kind, name=name, namespace=scope, value=value)
            self.reported[kind, name] = after
        if before != after:
            self._notify(before, after)
