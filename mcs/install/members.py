"""Reads from the log which clusters have joined the federation, and with which settings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.settings_variables import POLICY_VARIABLES, PolicyValues, format_option_name
from mcs.events.held_schemas import HOLD_VALUE
from mcs.events.weights import DEFAULT_WEIGHT
from mcs.install.nats import connect_as_operator
from mcs.install.rollouts import read_last_log_line
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.install.waiting import InstallProgress, poll_until_ready
from mcs.kubernetes.kinds import PODS
from mcs.projections.state import State
from mcs.query.listings.clusters import SWITCHED_OFF, describe_cluster_states
from mcs.query.schema_status import read_schema_status
from mcs.text.weights import WEIGHTS_NEED_FAIR_SHARING

_TIMEOUT_S = 120.0


async def find_taken_names(uids: Mapping[str, str], folder: CredentialsFolder) -> set[str]:
    """Return the cluster names in `uids` under which a cluster with another UID has joined."""
    async with connect_as_operator(folder, "mcs uninstall") as history:
        members = (await history.at()).membership.members
    return {
        name
        for name, member in members.items()
        if name in uids and member.uid != uids[name] and not member.removed
    }


async def wait_for_clusters_to_join(
    sites: Sequence[InstallationSite],
    folder: CredentialsFolder,
    progress: InstallProgress,
    policy: PolicyValues | None = None,
    held_schema: int = 0,
) -> set[str]:
    """Wait until all clusters have joined the federation and are ready, and `policy` is active.

    If `held_schema` is not 0, also wait until no newer event schema is active.

    Returns:
        The names of the clusters that are cordoned, for all sources or for one of `sites`.

    Raises:
        NotReady: A cluster is not ready in time. The message includes its agent's last log line.
    """
    async with connect_as_operator(folder) as history:
        state = await history.at()

        async def poll() -> str:
            await history.catch_up(state)
            for site in sites:
                if problem := _describe_membership_problem(state, site.name):
                    return f"{site.name} {problem}: {await _read_last_agent_log_line(site)}"
            if 0 < held_schema < state.schema:
                return (
                    f"the active scheduler still uses event schema {state.schema} (if another "
                    "cluster runs a scheduler too, add it to the command)"
                )
            return _describe_policy_problem(state, policy or {})

        await poll_until_ready(progress, "federation", poll, _TIMEOUT_S)
        schemas = await read_schema_status(history.reader.log, state)
    verb = "is" if len(sites) == 1 else "are"
    if sites:
        progress.done(f"{', '.join(site.name for site in sites)} {verb} in the federation")
    if schemas.is_held:
        progress.warn(
            f"Note that {schemas.describe_hold()}. To end the hold, run `mcs install` for the "
            f"scheduler's cluster with --set {HOLD_VALUE}=null"
        )
    if state.policy.weights and not state.policy.fair_sharing:
        progress.warn(WEIGHTS_NEED_FAIR_SHARING)
    members = [state.membership.members[site.name] for site in sites]
    return {member.name for member in members if member.cordoned} | {
        name for member in members for name, is_cordoned in member.cordons.items() if is_cordoned
    }


def _describe_policy_problem(state: State, policy: PolicyValues) -> str:
    option = next(_list_outdated_options(state, policy), "")
    return option and (
        f"the active scheduler still has {option} (if another cluster runs a scheduler too, add it "
        "to the command)"
    )


def _list_outdated_options(state: State, policy: PolicyValues) -> Iterator[str]:
    """Yield the options of the active policy that differ from `policy`."""
    for field, value in policy.items():
        active, option = getattr(state.policy, field), format_option_name(POLICY_VARIABLES[field])
        if field == "weights":
            for team, wanted in value.items():
                if (weight := active.get(team, DEFAULT_WEIGHT)) != wanted:
                    yield f"{option} {team}={weight}"
        elif active != value and isinstance(active, bool):
            yield option if active else option.replace("--", "--no-")
        elif active != value:
            yield f"{option} {active}"


def _describe_membership_problem(state: State, name: str) -> str:
    member = state.membership.members.get(name)
    if member is None:
        return "has not joined"
    conditions = [
        each
        for each in describe_cluster_states(state, member)
        if each not in {"ok", SWITCHED_OFF} and not each.endswith("cordoned")
    ]
    return f"is not ready ({', '.join(conditions)})" if conditions else ""


async def _read_last_agent_log_line(site: InstallationSite) -> str:
    labels = f"app.kubernetes.io/name={AGENT_APP}"
    pods = await site.api.list(PODS, namespace=NAMESPACE, labels=labels)
    lines = [await read_last_log_line(site, pod) for pod in pods.items]
    return next(filter(None, lines), "its agent has logged nothing yet")
