from mcs.deployment.relay import build_relay_objects
from mcs.deployment.workloads import build_app_labels
from mcs.networking.alias_services import RELAY_SELECTOR_LABELS
from tests.deployment.sample_settings import SETTINGS


def test_relay_pods_have_the_labels_for_aliases_and_the_immutable_selector_does_not():
    objects = build_relay_objects(SETTINGS, ["target"], {})
    [spec] = (each["spec"] for each in objects if each["kind"] == "Deployment")

    assert spec["template"]["metadata"]["labels"].items() >= RELAY_SELECTOR_LABELS.items()
    assert spec["selector"]["matchLabels"] == build_app_labels("mcs-relay")
