"""Generates test cases from a seed.

Features are drawn independently, so they combine freely. The source cluster usually meets the needs
of the workload, because a plain pod that stays Pending proves little. The other clusters often look
better than the source but cannot run the workload.
"""

import random
from dataclasses import replace

from tests.differential.cases import BATCH_SIZE, CLUSTERS, SOURCE, Case, ClusterSetup, Workload

OUTAGES = ("agent-c1", "scheduler", "agent-c2", "")
GATES = ("timed", "last", "selecting")
WEBHOOKS = ("node-name", "scheduler-name", "selector", "toleration", "gate", "last-gate", "sidecar")
POLICIES = ("team-label", "known-schedulers", "known-tolerations")
GROUPS = ("gang", "one", "inferred")
LATE_OBJECTS = ("secrets", "configmaps")
LATE_TRIGGERS = ("soon", "later", "bound")
MAX_DELAY_S = 20


class Dice(random.Random):
    def roll(self, probability):
        """Return True with the given probability."""
        return self.random() < probability

    def pick(self, probability, *choices):
        """Return one of the choices with the given probability, and otherwise an empty string."""
        return self.choice(choices) if self.roll(probability) else ""

    def pick_clusters(self, *, source=0.95):
        """Return at least one cluster. `source` is the probability of including the source."""
        chosen = (name for name in CLUSTERS if self.roll(source if name == SOURCE else 0.5))
        return tuple(chosen) or (self.choice(CLUSTERS[1:]),)


def generate_case(seed, number):
    """Return a case that depends only on the two arguments, so that it can be rerun alone."""
    dice = Dice(f"{seed}/{number}")
    workload = _generate_workload(dice)
    clusters = {name: _generate_cluster(dice, workload, name == SOURCE) for name in CLUSTERS}
    delay_s = dice.randint(0, MAX_DELAY_S)
    return Case(
        seed=seed,
        number=number,
        workload=_add_group_and_late_object(dice, workload),
        clusters=clusters,
        delay_s=delay_s,
        outage=OUTAGES[number // BATCH_SIZE % len(OUTAGES)],
    )


def _generate_workload(dice):
    kind = dice.choice(("Pod", "Pod", "Job", "Deployment"))
    exit_code = dice.choice((0, 3)) if kind != "Deployment" and dice.roll(0.2) else None
    # A Job deletes its other pods when one pod fails, which would make the outcome a race.
    replicas = 1 if kind == "Pod" or exit_code else dice.choice((1, 2, 2, 3))
    resource = dice.pick(0.18, "widget", "gpumem")
    has_scheduler = dice.roll(0.9 if resource == "gpumem" else 0.12)
    rule = dice.pick(0.25, "pin", "pin", "NotIn", "NotIn", "In", "prefer")
    return Workload(
        kind=kind,
        replicas=replicas,
        has_requests=dice.roll(0.92),
        exit_code=exit_code,
        ssd=dice.pick(0.25, "selector", "affinity"),
        tolerates_dedicated=dice.roll(0.2),
        affinity=dice.pick(0.15, "host", "zone"),
        anti_affinity=dice.pick(0.22, "rival", "replicas"),
        spread=dice.pick(0.18, "host", "zone", "region"),
        has_host_port=dice.roll(0.15),
        runtime_class=dice.pick_clusters() if dice.roll(0.15) else (),
        priority_class=dice.pick_clusters() if dice.roll(0.2) else (),
        scheduler=dice.pick_clusters() if has_scheduler else (),
        resource=resource,
        gate=dice.pick(0.15, *GATES),
        is_hardened=dice.roll(0.3),
        has_team_label=dice.roll(0.6),
        has_config_map=dice.roll(0.15),
        rule=rule,
        rule_clusters=_generate_rule_clusters(dice, rule),
    )


def _add_group_and_late_object(dice, workload):
    late_object = dice.pick(0.15, *LATE_OBJECTS)
    group = dice.pick(0.55 if workload.replicas > 1 else 0.1, *GROUPS)
    # Plain pods that exit can take turns on a node, which does not show that they fit together.
    takes_turns = workload.replicas > 1 and workload.exit_code is not None
    return replace(
        workload,
        group="one" if group and takes_turns else group,
        late_object=late_object,
        late_trigger=late_object and dice.choice(LATE_TRIGGERS),
    )


def _generate_rule_clusters(dice, rule):
    if not rule:
        return ()
    if rule == "pin":
        return (SOURCE if dice.roll(0.75) else dice.choice(CLUSTERS[1:]),)
    return dice.pick_clusters(source=0.3 if rule == "NotIn" else 0.6)


def _generate_cluster(dice, workload, is_source):
    def provide(is_needed, otherwise=0.1):
        return dice.roll((0.96 if is_source else 0.8) if is_needed else otherwise)

    obstacle = 0.04 if is_source else 0.3
    autoscaler = dice.pick(
        0.35 if is_source else 0.2, "unknown", "unknown", "karpenter", "declared", "broken"
    )
    grows = autoscaler not in {"", "broken"}
    may_preempt = bool(workload.priority_class)
    is_full = dice.roll(0.6 if grows or may_preempt else 0.06 if is_source else 0.2)
    is_empty = not is_full and dice.roll(0.6 if grows else 0.02 if is_source else 0.1)
    webhooks = [dice.pick(0.2, *WEBHOOKS) for _ in range(2)]
    needs_ssd = workload.ssd or workload.gate == "selecting" or "selector" in webhooks
    residents = {
        "friend": workload.affinity and provide(True),
        "rival": workload.anti_affinity == "rival" and dice.roll(1.5 * obstacle),
        "port": workload.has_host_port and dice.roll(1.5 * obstacle),
    }
    # A ReplicaSet would replace rejected pods without end.
    may_reject = not is_source or (workload.kind != "Deployment" and workload.replicas == 1)
    return ClusterSetup(
        has_namespace=is_source or dice.roll(0.92),
        nodes=0 if is_empty else dice.choice((1, 1, 2)),
        cpus=dice.choice((2, 4, 8) if is_source else (2, 16, 16, 32)),
        is_full=is_full,
        has_ssd=provide(needs_ssd),
        is_dedicated=dice.roll(0.7 if workload.tolerates_dedicated else obstacle / 3),
        has_sandbox=provide(workload.runtime_class, otherwise=0),
        has_widgets=provide(workload.resource == "widget"),
        residents=tuple(name for name, is_present in residents.items() if is_present),
        rejects_pods=may_reject and dice.roll(0.06),
        autoscaler=autoscaler,
        early_webhook=webhooks[0],
        late_webhook=webhooks[1],
        policy=dice.pick(0.18, *POLICIES),
        pod_security=dice.pick(
            0.4 if workload.is_hardened else obstacle / 2, "baseline", "restricted"
        ),
        quota=dice.pick(0.18, *["exact"] * (6 if is_source else 1), "one-less", "none"),
        limit_range=dice.pick(0.15, *["defaults"] * (8 if is_source else 2), "maximum"),
    )
