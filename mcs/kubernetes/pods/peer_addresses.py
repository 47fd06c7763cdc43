"""Detects from a pod's spec, without tool-specific labels, that the pod connects to peer pods.

A pod has peers if it has a `subdomain`, or if its environment or command names the leader of a
distributed training run. The MPI Operator and the `svc` plugin of Volcano set a subdomain too.

In a StatefulSet or Deployment, a subdomain alone does not imply peers. Every StatefulSet has a
subdomain, even if its replicas are independent, and servers are often meant to run in several
clusters. The replicas of a StatefulSet are peers only if their environment or command uses that
subdomain.
"""

from __future__ import annotations

import hashlib
import re
from typing import Final

from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.kinds import OwnerReference, Pod
from mcs.kubernetes.pods.delegate_sets import find_controller

STATEFUL_SET: Final = "StatefulSet"

# A setting is an environment variable or an option. A value that contains a variable is ignored.
_HOST: Final = r"""[= ]["']?([a-z0-9][-a-z0-9.]{0,252})(?![-\w.$])"""
_PREFIX: Final = r"(?<![-\w.])(?:--|pet_|jax_)?"
_LEADER: Final = re.compile(rf"{_PREFIX}(?:master[-_]addr|coordinator[-_]address){_HOST}")
_RENDEZVOUS: Final = re.compile(rf"{_PREFIX}rdzv[-_]endpoint{_HOST}")
_NODE_RANGE: Final = re.compile(rf"""{_PREFIX}nnodes[= ]["']?(\d+):(\d+)""")
_SEPARATORS: Final = re.compile(r"""://|[\s"',;:=@\[\]]""")
_OWN_HOSTS: Final = frozenset({"localhost", "127.0.0.1", "0.0.0.0"})
_KEYWORDS: Final = ("addr", "rdzv")


def find_peer_group_name(pod: Pod, spec: Json) -> str:
    """Return a group name, `<kind>/<name>`, for a pod and its peers, or "" if none are detected.

    Args:
        pod: The pod.
        spec: The complete spec of the pod. If it is empty, only the subdomain counts.
    """
    settings, subdomain = _join_settings(spec), pod.spec.subdomain
    # Most pods have none of the settings, and this search is much faster than the patterns.
    if not (subdomain or any(keyword in settings for keyword in _KEYWORDS)):
        return ""
    owner, hosts = find_controller(pod.metadata), _LEADER.findall(settings)
    leader, rendezvous = _choose_host(hosts, pod), _choose_host(_RENDEZVOUS.findall(settings), pod)
    if owner is not None and (owner.api_version, owner.kind) != ("batch/v1", "Job"):
        is_group = _has_peers_in_workload(pod, spec, owner, leader or rendezvous)
        return f"{owner.kind}/{owner.name}" if is_group else ""
    # One run can consist of several Jobs and bare pods, and several runs can share a subdomain. The
    # leader's address identifies a run most reliably, so try it first.
    hostname = str(spec.get("hostname") or "")
    is_named_by_user = owner is None or (hostname and not hostname.startswith(f"{owner.name}-"))
    if hosts and not leader and subdomain and is_named_by_user:
        leader = f"{hostname}.{subdomain}"
    if leader:
        first_pod = f"-0.{subdomain}"
        if owner is not None and subdomain and leader.endswith(first_pod):
            return f"Job/{leader.removesuffix(first_pod)}"
        # The log must not contain the values of environment variables (invariant I10).
        return f"Leader/{hashlib.sha256(leader.encode()).hexdigest()[:10]}"
    if subdomain and is_named_by_user:
        return f"Subdomain/{subdomain}"
    # Unrelated runs can share a rendezvous server, so its address does not identify a run.
    return f"Job/{owner.name}" if owner is not None and (subdomain or rendezvous) else ""


def has_elastic_size(spec: Json) -> bool:
    """Return whether a pod runs torchrun with a range of sizes, such as `--nnodes=2:4`."""
    settings = _join_settings(spec)
    ranges = _NODE_RANGE.findall(settings) if "nnodes" in settings else ()
    return any(least != most for least, most in ranges)


def names_other_replicas(spec: Json, stateful_set: str, subdomain: str) -> bool:
    """Return whether a pod spec contains a DNS name from the Service of its StatefulSet."""
    # A bare Service name such as `etcd` could also be the name of a program. Accept only a more
    # specific name, such as `etcd-headless`.
    is_specific = subdomain.startswith(f"{stateful_set}-")
    for word in _SEPARATORS.split(_join_settings(spec)) if subdomain else ():
        # A range of replicas, such as `db-{0...3}`, counts as one label of the name.
        first, *others = word.partition("/")[0].replace("...", "").split(".")
        is_replica = first.startswith(f"{stateful_set}-") or "$" in first
        if (is_replica and others[:1] == [subdomain]) or (is_specific and first == subdomain):
            return True
    return False


def _has_peers_in_workload(pod: Pod, spec: Json, owner: OwnerReference, leader: str) -> bool:
    if (pod.spec.restart_policy or "Always") != "Always" or owner.kind == "Job":
        return bool(pod.spec.subdomain or leader)
    return owner.kind == STATEFUL_SET and (
        leader.startswith(f"{owner.name}-0.")
        or names_other_replicas(spec, owner.name, pod.spec.subdomain or "")
    )


def _choose_host(hosts: list[str], pod: Pod) -> str:
    """Return the first host that is not the pod itself, without the domain of its namespace."""
    host = next((each for each in hosts if each not in _OWN_HOSTS), "")
    return host.partition(f".{pod.metadata.namespace}.svc")[0]


def _join_settings(spec: Json) -> str:
    """Return a pod's environment and commands as one lowercase string."""
    words: list[object] = []
    for container in get_list(spec, "containers"):
        words += (f"{e.get('name')}={e.get('value') or ''}" for e in get_list(container, "env"))
        words += (*get_list(container, "command"), *get_list(container, "args"))
    return " ".join(map(str, words)).lower()
