"""Checks of a cluster's agent: what `mcs manifests agent` installed, and what the log has of it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from typing import Final

from mcs.deployment.manifests import UI_APP
from mcs.install.checks.api_server import ANSWERS
from mcs.install.checks.check import Check, Problem, command, kubectl
from mcs.install.checks.cluster_facts import ACCOUNT, ClusterFacts
from mcs.names import DEFAULT_DOMAIN

STALE_S: Final = 20.0  # a Lease lasts 15 s
UNSERVED: Final = "new elected pods run here or are refused"  # what a missing answer means


def manifests(facts: ClusterFacts, *, name: str = "", domain: str = "") -> str:
    """The command that installs the agent's objects again, with another name or domain."""
    roles = facts.member.roles if facts.member else ()
    words = ["--cluster", name or facts.name or facts.claimed or "NAME"]
    words += [f"--{role}" for role in roles if len(roles) == 1]
    if (domain := domain or facts.domain) not in {"", DEFAULT_DOMAIN}:
        words += ["--domain", domain]
    apply = kubectl(facts.kubectl_context, "apply", "-f", "-")
    return f"{command('mcs', 'manifests', 'agent', *words)} | {apply}    # and your other options"


def in_namespace(facts: ClusterFacts, *words: str) -> str:
    """A kubectl command in the namespace of mcs."""
    return kubectl(facts.kubectl_context, "--namespace", facts.namespace, *words)


def logs(facts: ClusterFacts) -> str:
    """What shows the agent's own words."""
    if facts.by_hand:
        return f"look at what {command('mcs', 'agent', '--cluster', facts.name)} prints"
    return in_namespace(facts, "logs", "deployment/mcs-agent")


def _objects(*kinds: str) -> Callable[[ClusterFacts], Iterator[Problem]]:
    """Finds missing and changed objects of kinds that end so."""

    def find(facts: ClusterFacts) -> Iterator[Problem]:
        for each in facts.differences:
            if each.kind.endswith(kinds) and not facts.by_hand:
                state = "is missing" if each.missing else "is not that of this version of mcs"
                yield Problem(f"{each.kind} {each.name} {state}", manifests(facts))

    return find


def _policies(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.by_hand:
        yield Problem(
            "the agent was started by hand: no admission policies protect pods of mcs, and "
            "disruption budgets do not count them",
            manifests(facts),
            warning=True,
        )
    yield from _objects("AdmissionPolicy", "AdmissionPolicyBinding")(facts)


def _reached(facts: ClusterFacts) -> Iterator[Problem]:
    if not facts.context:
        others = "; ".join(facts.unreachable)
        yield Problem(
            f"no context leads to {facts.name}: its API server was not checked"
            + (f". These do not answer: {others}" if others else ""),
            "mcs check --kubeconfig FILE",
            warning=True,
        )


def _installed(facts: ClusterFacts) -> Iterator[Problem]:
    if not facts.installed:
        yield Problem("nothing of mcs is here", manifests(facts))


def _unready(*, page: bool) -> Callable[[ClusterFacts], Iterator[Problem]]:
    """Finds Deployments that lack pods: the page, which nothing else needs, or the others."""

    def find(facts: ClusterFacts) -> Iterator[Problem]:
        for each in facts.workloads:
            if each.ready < each.wanted and page is (each.name == UI_APP):
                why = f": {each.problem}" if each.problem else ""
                pods = ("describe", "pods", "-l", f"app.kubernetes.io/name={each.name}")
                yield Problem(
                    f"{each.ready} of {each.wanted} pods of {each.name} are ready{why}",
                    in_namespace(facts, *pods),
                    warning=page or each.ready > 0,
                )

    return find


def _lease(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.lease_age_s is None:
        yield Problem(
            f"no agent has ever led this cluster: namespace {facts.namespace} has no Lease of one",
            logs(facts),
        )
    elif facts.lease_age_s > STALE_S:
        yield Problem(
            f"no agent has renewed its Lease for {facts.lease_age_s:,.0f} s: {UNSERVED}, and "
            "delegates stay as they are",
            logs(facts),
        )


def _joined(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.state is None or facts.member is not None:
        return
    other = facts.state.membership.members.get(facts.claimed)
    if other is not None and not other.removed:
        yield Problem(
            f"another cluster has joined the federation as {facts.claimed}",
            manifests(facts, name="ANOTHER-NAME"),
        )
    else:
        yield Problem("mcs is installed here, but the cluster has not joined", logs(facts))


def _domain(facts: ClusterFacts) -> Iterator[Problem]:
    counts = Counter(facts.domains.values())
    usual = max(counts, key=lambda each: (counts[each], each == DEFAULT_DOMAIN), default="")
    if facts.domain and usual and facts.domain != usual:
        yield Problem(
            f"its agent uses annotations of {facts.domain}, other clusters those of {usual}",
            manifests(facts, domain=usual),
        )


def _name(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.member is not None and facts.member.conflicting_uid:
        yield Problem(
            f"an agent of another cluster uses the name {facts.name}: the kube-system namespace "
            f"there has uid {facts.member.conflicting_uid}",
            "correct --cluster or --context of that agent",
        )


def _heartbeat(facts: ClusterFacts) -> Iterator[Problem]:
    member = facts.member
    if member is not None and (member.lost or member.left):
        why = "no heartbeat arrives" if member.lost else "its agent was stopped"
        remove = command("mcs", "cluster", "remove", facts.name)
        dead = "only if it is gone for good, since its pods would run twice"
        yield Problem(
            f"{facts.name} takes no pods: {why}",
            f"{logs(facts)}    # {dead}: {remove}",
        )


def _version(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.state is not None and facts.schema < facts.state.schema:
        yield Problem(
            f"the agent writes events of schema {facts.schema}, the scheduler knows those of "
            f"{facts.state.schema}",
            manifests(facts),
            warning=True,
        )


def _capacity(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.member is not None and not facts.member.is_capacity_known:
        yield Problem(
            "the scheduler does not know its nodes yet, and places no pods there",
            logs(facts),
            warning=True,
        )


REACHED: Final = Check("context", "the API server can be checked", _reached)
INSTALLED: Final = Check("installed", "mcs is installed", _installed, (ANSWERS.name,))
HERE: Final = (ANSWERS.name, INSTALLED.name)
LED: Final = (*HERE, "agent-rights", "deployments", "lease")
JOINED: Final = (*LED, "joined")
ALIVE: Final = (*JOINED, "domain", "heartbeat")
IN_LOG: Final[tuple[Check[ClusterFacts], ...]] = (
    Check("name", "no other cluster uses the name", _name),
    Check("heartbeat", "the agent sends heartbeats", _heartbeat, JOINED),
    Check("agent-version", "the agent is up to date", _version, JOINED),
    Check("capacity", "the scheduler knows the nodes", _capacity, ALIVE),
)
"""These need the log only."""

AGENT: Final[tuple[Check[ClusterFacts], ...]] = (
    INSTALLED,
    Check(
        "agent-rights", "the agent has its rights", _objects(ACCOUNT, "Role", "RoleBinding"), HERE
    ),
    Check("admission-policies", "the admission policies are in place", _policies, HERE),
    Check("delegate-sets", "DelegateSets are defined", _objects("Definition"), HERE),
    Check("deployments", "the Deployments of mcs are ready", _unready(page=False), HERE),
    Check("page", "the page is ready, if there is one", _unready(page=True), HERE),
    Check("lease", "an agent leads", _lease, LED[:-1]),
    Check("joined", "the cluster has joined the federation", _joined, LED),
    Check("domain", "all agents use the same annotations", _domain, HERE),
    *IN_LOG,
)
