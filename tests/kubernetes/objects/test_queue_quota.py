import pytest

from mcs.errors import BadSettings
from mcs.kubernetes.objects.queue_quota import build_quota_patch
from mcs.names import Keys

KEYS = Keys()
CAPACITY = {"cpu": 10_500, "memory": 4 << 30, "nvidia.com/gpu": 8}


def queue(share, *flavors):
    """Build a ClusterQueue with one flavor for each mapping of quotas, and no lending."""
    made = [
        {
            "name": f"f{number}",
            "resources": [
                {"name": name, "nominalQuota": text, "lendingLimit": "0"}
                for name, text in quotas.items()
            ],
        }
        for number, quotas in enumerate(flavors)
    ]
    return {
        "metadata": {
            "name": "q",
            "annotations": {KEYS.queue_quota_annotation: share},
            "resourceVersion": "7",
        },
        "spec": {
            "cohortName": "all",
            "resourceGroups": [{"coveredResources": list(flavors[0]), "flavors": made}],
        },
    }


def quotas(patch):
    [group] = patch["spec"]["resourceGroups"]
    return {each["name"]: each["nominalQuota"] for each in group["flavors"][0]["resources"]}


@pytest.mark.parametrize(
    ("share", "expected"),
    [
        ("100%", {"cpu": "10500m", "memory": "4Gi", "nvidia.com/gpu": "8"}),
        ("50%", {"cpu": "5250m", "memory": "2Gi", "nvidia.com/gpu": "4"}),
        ("33%", {"cpu": "3465m", "memory": "1417339207", "nvidia.com/gpu": "2"}),
    ],
)
def test_the_quota_of_a_cluster_queue_is_its_configured_percentage_of_each_resource(
    share, expected
):
    had = queue(share, dict.fromkeys(expected, "1"))

    patch = build_quota_patch(had, CAPACITY, KEYS)

    assert quotas(patch) == expected
    assert set(patch["spec"]) == {"resourceGroups"}, "the patch must not take over other fields"
    assert patch["spec"]["resourceGroups"][0]["flavors"][0]["resources"][0]["lendingLimit"] == "0"
    assert build_quota_patch({**had, "spec": patch["spec"]}, CAPACITY, KEYS) is None


def test_a_cluster_queue_is_not_patched_if_its_quota_differs_only_in_notation():
    assert (
        build_quota_patch(queue("100%", {"cpu": "10.5", "memory": 4 << 30}), CAPACITY, KEYS) is None
    )


def test_a_resource_that_no_cluster_reports_keeps_its_quota():
    """Kueue counts devices and transformed resources under names that nodes do not have."""
    had = queue("100%", {"cpu": "1", "example.com/gpu": "8"})

    assert quotas(build_quota_patch(had, CAPACITY, KEYS)) == {
        "cpu": "10500m",
        "example.com/gpu": "8",
    }


def test_a_cluster_queue_with_several_flavors_in_one_group_is_refused():
    with pytest.raises(BadSettings, match="has 2 ResourceFlavors"):
        build_quota_patch(queue("100%", {"cpu": "1"}, {"cpu": "2"}), CAPACITY, KEYS)


def test_a_cluster_queue_with_one_flavor_in_each_of_several_groups_is_refused():
    had, gpus = queue("100%", {"cpu": "1"}), queue("100%", {"nvidia.com/gpu": "2"})
    had["spec"]["resourceGroups"] += gpus["spec"]["resourceGroups"]

    with pytest.raises(BadSettings, match="has 2 ResourceFlavors"):
        build_quota_patch(had, CAPACITY, KEYS)


@pytest.mark.parametrize("share", ["", "half", "101%", "-1%", "50"])
def test_an_invalid_quota_annotation_is_refused_with_the_valid_range(share):
    with pytest.raises(
        BadSettings, match=rf"^annotation {KEYS.queue_quota_annotation} is .* from 0% to 100%"
    ):
        build_quota_patch(queue(share, {"cpu": "1"}), CAPACITY, KEYS)
