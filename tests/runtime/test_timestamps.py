"""Tests of the two Kubernetes timestamp formats."""

from mcs.runtime.timestamps import format_metav1_micro_time, format_metav1_time


def test_a_timestamp_is_formatted_as_a_kubernetes_microtime():
    assert format_metav1_micro_time(1_750_000_000.25) == "2025-06-15T15:06:40.250000Z"


def test_a_kubernetes_microtime_has_six_decimals_even_for_a_whole_second():
    assert format_metav1_micro_time(0) == "1970-01-01T00:00:00.000000Z"


def test_a_timestamp_in_metadata_has_whole_seconds():
    assert format_metav1_time(1_750_000_000.75) == "2025-06-15T15:06:40Z"
