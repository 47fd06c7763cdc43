"""The limits on the work of expanding the objects in a manifest.

The size of a workflow grows exponentially with nested loops, and with parameters that repeat other
parameters. A few lines of YAML can therefore describe billions of steps. All objects in a manifest
share one budget.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.errors import BadManifest

MAX_STEPS: Final = 30_000
MAX_STAGES: Final = 1000
"""The limit on different stages, each of which needs its own dry run."""
MAX_DIFFERENT_PODS: Final = 2000
MAX_CHARACTERS: Final = 32 * 2**20
MAX_TEMPLATE_BYTES: Final = 64 * 2**20
MAX_CREATED_OBJECTS: Final = 50_000


class ExpansionBudget:
    """Counts the steps, text and objects to which a manifest has expanded so far.

    Each method raises `BadManifest` once a limit is exceeded.
    """

    def __init__(self) -> None:
        self._steps = self._stages = self._different_pods = self._characters = 0
        self._template_bytes = self._created_objects = 0

    def count_steps(self, steps: int) -> None:
        """Count workflow steps. Call this method before you create the steps."""
        self._steps += steps
        if self._steps > MAX_STEPS:
            raise BadManifest(
                f"the workflows in the manifest have more than {MAX_STEPS:,} steps once their "
                "loops are expanded: pass fewer workflows, or use shorter loops"
            )

    def count_later_stages(self, stages: int) -> None:
        """Count the stages that follow the first stage of a workflow."""
        self._stages += stages
        if self._stages > MAX_STAGES:
            raise BadManifest(
                f"the workflows in the manifest have more than {MAX_STAGES:,} different stages: "
                "pass fewer workflows, or use shorter loops"
            )

    def count_different_pod(self) -> None:
        """Count a pod that differs from the earlier pods of its workflow."""
        self._different_pods += 1
        if self._different_pods > MAX_DIFFERENT_PODS:
            raise BadManifest(
                f"the workflows in the manifest have more than {MAX_DIFFERENT_PODS:,} different "
                "pods: pass fewer workflows, or use shorter loops"
            )

    def count_characters(self, characters: int) -> None:
        """Count the characters of a template or a parameter that a step uses."""
        self._characters += characters
        if self._characters > MAX_CHARACTERS:
            raise BadManifest(
                f"the workflows in the manifest expand to more than {MAX_CHARACTERS >> 20} MiB of "
                "text: pass fewer workflows, or use shorter loops or parameters"
            )

    def count_template(self, value: object, copies: int = 1) -> None:
        """Count the size of the copies of a pod template.

        Many small objects can refer to one large template, and one object can have many variants.
        """
        self._template_bytes += copies * len(msgspec.json.encode(value))
        if self._template_bytes > MAX_TEMPLATE_BYTES:
            raise BadManifest(
                f"the pod templates in the manifest expand to more than {MAX_TEMPLATE_BYTES >> 20} "
                "MiB: pass fewer objects or replicas"
            )

    def count_created_object(self) -> None:
        """Count an object that a controller creates for its pods."""
        self._created_objects += 1
        if self._created_objects > MAX_CREATED_OBJECTS:
            raise BadManifest(
                f"the manifest would create more than {MAX_CREATED_OBJECTS:,} volume claims and "
                "ServiceAccounts: pass fewer objects or replicas"
            )
