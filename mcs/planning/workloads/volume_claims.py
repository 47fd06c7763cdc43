"""The PersistentVolumeClaims that controllers create for their pods."""

from __future__ import annotations

from collections.abc import Sequence

from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.objects.dependencies import CLAIM
from mcs.planning.workloads.manifest_objects import Fields
from mcs.planning.workloads.rules import RuleContext
from mcs.planning.workloads.templates import PodTemplate


def create_claim_volume(
    volume_name: str, claim_name: str, spec: Json, context: RuleContext
) -> Json:
    """Record that a controller creates a claim, and return the volume that uses the claim."""
    context.create_object(CLAIM, claim_name, spec=spec)
    return {"name": volume_name, "persistentVolumeClaim": {"claimName": claim_name}}


def read_claim_templates(parent: Fields, key: str) -> dict[str, Json]:
    """Return the specs in a list of claim templates, by name."""
    return {
        each.get_object("metadata").get_text("name")[:253]: each.get_object("spec").data
        for each in parent.list_objects(key)
    }


def add_claims_of_pods(
    template: PodTemplate, settings: Fields, pod_names: Sequence[str], context: RuleContext
) -> PodTemplate:
    """Give each pod its own claims, as the controller of a StatefulSet does (`updateStorage`).

    Args:
        template: The pods.
        settings: A mapping that may have `volumeClaimTemplates`.
        pod_names: The name of each pod.
        context: Receives the claims.
    """
    specs = read_claim_templates(settings, "volumeClaimTemplates")
    if not specs:
        return template
    variants = tuple(
        template.get_variant(index)._replace(
            volumes=tuple(
                create_claim_volume(name, f"{name}-{pod}", spec, context)
                for name, spec in specs.items()
            )
        )
        for index, pod in enumerate(pod_names)
    )
    # A claim replaces a volume with the same name.
    volumes = [each for each in get_list(template.spec, "volumes") if each.get("name") not in specs]
    return template._replace(spec={**template.spec, "volumes": volumes}, variants=variants)
