"""Amounts, resource names and ages are short enough for the cells of a table."""

import pytest

from mcs.text.capacity import (
    format_age,
    format_rounded_amount,
    matches_resource_name,
    shorten_resource_names,
)


@pytest.mark.parametrize(
    ("millicores", "text"),
    [
        *((0, "0"), (5, "5m"), (999, "999m"), (1000, "1"), (2829, "2.82"), (2050, "2.05")),
        *((15_999, "15.9"), (100_000, "100"), (190_020, "190"), (1_016_622, "1016")),
    ],
)
def test_cpu_is_rounded_down_to_three_digits(millicores, text):
    assert format_rounded_amount("cpu", millicores) == text


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        *((-1, "0s"), (119, "119s"), (120, "2m"), (599, "9m59s"), (601, "10m"), (10_799, "179m")),
        *((10_860, "3h1m"), (28_860, "8h"), (176_400, "2d1h"), (694_800, "8d")),
        *((731 * 86_400, "2y1d"), (9 * 366 * 86_400, "9y")),
    ],
)
def test_an_age_has_the_units_that_kubectl_uses(seconds, text):
    assert format_age(seconds) == text


def test_resources_keep_their_vendor_only_if_their_names_would_collide():
    names = shorten_resource_names(["amd.com/gpu", "nvidia.com/gpu", "google.com/tpu"])

    assert list(names.values()) == ["amd.com/gpu", "nvidia.com/gpu", "tpu"]


@pytest.mark.parametrize(
    ("word", "resource", "expected"),
    [
        ("GPUs", "nvidia.com/gpu", True),
        ("gpu", "gpu.intel.com/i915", True),
        ("gpu", "deviceclass.resource.kubernetes.io/gpu.nvidia.com", True),
        ("tpu", "google.com/tpu", True),
        ("gpu", "nvidia.com/gpumem", False),
        ("amd.com/gpu", "nvidia.com/gpu", False),
    ],
)
def test_a_resource_can_be_named_without_its_vendor(word, resource, expected):
    assert matches_resource_name(word, resource) is expected
