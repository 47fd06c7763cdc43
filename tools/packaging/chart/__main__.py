"""The generator of the Helm chart. Run it with `python -m tools.packaging.chart`."""

import json
from pathlib import Path
from typing import Final

import yaml

from mcs import __version__
from tools.packaging.chart.templates import generate_templates
from tools.packaging.chart.values import generate_values_schema, generate_values_yaml

CHART: Final = Path(__file__).parents[3] / "deploy" / "helm" / "mcs"
INSTALLER_DATA: Final = "../../../mcs/deployment/values/chart.json"
DESCRIPTION: Final = "Multi-cluster scheduler for Kubernetes: agent, scheduler and web UI"


def generate_chart_files() -> dict[str, str]:
    """Return the content of each generated file, by its path relative to the chart."""
    metadata = {
        "apiVersion": "v2",
        "name": "mcs",
        "description": DESCRIPTION,
        "type": "application",
        "version": __version__,
        "appVersion": __version__,
        # Keep this consistent with the version check in `mcs.install.checks.api_server`.
        "kubeVersion": ">=1.30.0-0",
    }
    return {
        "Chart.yaml": yaml.safe_dump(metadata, sort_keys=False),
        "values.yaml": generate_values_yaml(),
        "values.schema.json": generate_values_schema(),
        **{f"templates/{name}": text for name, text in generate_templates().items()},
        INSTALLER_DATA: _generate_installer_data(),
    }


def _generate_installer_data() -> str:
    """Return the parts of the chart that `mcs install` needs, with one part on each line."""
    parts = {
        "comment": "`make chart` writes this file.",
        "schema": json.loads(generate_values_schema()),
        "defaults": yaml.safe_load(generate_values_yaml()),
        "alerts": yaml.safe_load((CHART / "monitoring/alerts.yaml").read_text()),
        "dashboard": (CHART / "monitoring/dashboard.json").read_text(),
    }
    lines = (f'"{name}": {json.dumps(part)}' for name, part in parts.items())
    return "{\n" + ",\n".join(lines) + "\n}\n"


def main() -> None:
    """Write the generated files to the chart's folder."""
    for path, text in generate_chart_files().items():
        (CHART / path).write_text(text)


if __name__ == "__main__":
    main()
