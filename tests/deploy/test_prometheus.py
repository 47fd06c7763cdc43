"""Each alert fires for a broken system and not for a healthy one, as checked by promtool."""

import pytest
import yaml

from tests.deploy.monitoring import ALERTS, rules
from tools.servers.prometheus import run_promtool

pytestmark = pytest.mark.needs("prometheus")

ACTIVE = {
    "mcs_pods_waiting": "0x180",
    'mcs_events_appended_total{stream="DECISIONS",event="scheduler.heartbeat"}': "0+30x180",
}
WAITING = {"mcs_pods_waiting": "4x180"}
PLACED = 'mcs_events_appended_total{stream="DECISIONS",event="pod.placed"}'
# The alerts are evaluated at this time. Each sample in a series covers 30 seconds.
NOW_S = 90 * 60
DAY_S = 86_400
BUCKET = 'mcs_append_seconds_bucket{{stream="DECISIONS",le="{}"}}'

# Each alert has two sets of input series: one of a broken system, and one of a healthy system.
CASES = {
    "McsSchedulerInactive": (
        # All schedulers have stopped.
        {"mcs_pods_waiting": "0x20 _x160"},
        ACTIVE,
    ),
    "McsSchedulerBehind": ({"mcs_fold_lag_seconds": "0+10x180"}, {"mcs_fold_lag_seconds": "1x180"}),
    "McsClusterSilent": (
        {
            'mcs_cluster_observation_age_seconds{cluster="c1",instance="a"}': "0+30x180",
            'mcs_cluster_observation_age_seconds{cluster="c1",instance="b"}': "0+31x180",
        },
        # Only one of the schedulers lags behind.
        {
            'mcs_cluster_observation_age_seconds{cluster="c1",instance="a"}': "4x180",
            'mcs_cluster_observation_age_seconds{cluster="c1",instance="b"}': "0+31x180",
        },
    ),
    "McsPodsWaiting": ({**WAITING, PLACED: "9x180"}, {**WAITING, PLACED: "0+1x180"}),
    "McsLogFull": (
        {
            'mcs_log_bytes{stream="DECISIONS"}': "50x180",
            'mcs_log_bytes{stream="OBSERVATIONS"}': "45x180",
            "mcs_log_limit_bytes": "100x180",
        },
        # A limit of 0 means that the log is unlimited.
        {
            'mcs_log_bytes{stream="DECISIONS"}': "95x180",
            "mcs_log_limit_bytes": "0x180",
        },
    ),
    "McsAppendFailing": (
        {'mcs_append_retries_total{subject="a"}': "0+1x180"},
        {'mcs_append_retries_total{subject="a"}': "7x180"},
    ),
    "McsAppendSlow": (
        {BUCKET.format("0.5"): "0+9x180", BUCKET.format("1"): "0+10x180"}
        | {BUCKET.format("+Inf"): "0+10x180"},
        {BUCKET.format("0.5"): "0+10x180", BUCKET.format("+Inf"): "0+10x180"},
    ),
    "McsEventsMissing": (
        # The counter does not exist until the first frame is missing.
        {'mcs_frames_missing_total{stream="DECISIONS"}': "_x170 1x10"},
        {'mcs_frames_missing_total{stream="DECISIONS"}': "1x180"},
    ),
    "McsEventsSkipped": (
        {'mcs_frames_skipped_total{reason="r",writer="c1",instance="a"}': "1x170 2x10"},
        # A scheduler restarts, and reports the same total again.
        {
            'mcs_frames_skipped_total{reason="r",writer="c1",instance="a"}': "2x170 _x10",
            'mcs_frames_skipped_total{reason="r",writer="c1",instance="b"}': "_x170 2x10",
        },
    ),
    "McsReconcileFailing": (
        {'mcs_workqueue_retries_total{queue="executor"}': "0+3x180"},
        {'mcs_workqueue_retries_total{queue="executor"}': "0x90 1x90"},
    ),
    "McsObjectsSkipped": (
        {'mcs_objects_skipped_total{resource="pods"}': "1x170 2x10"},
        {'mcs_objects_skipped_total{resource="pods"}': "1x180"},
    ),
    "McsConnectionsLost": (
        {'mcs_tunnel_lost_connections_total{peer="c2"}': "_x170 3x10"},
        # Applications reset their own connections all the time.
        {'mcs_tunnel_lost_connections_total{peer="c2"}': "3x180"}
        | {'mcs_tunnel_resets_total{peer="c2"}': "0+50x180"},
    ),
    "McsConnectionLimitReached": (
        {'mcs_tunnel_limit_refusals_total{peer="c2"}': "1x170 2x10"},
        {'mcs_tunnel_limit_refusals_total{peer="c2"}': "1x180"},
    ),
    "McsConnectionsRefused": (
        {'mcs_tunnel_refusals_total{peer="c2"}': "0+10x180"},
        # A backend restarts.
        {'mcs_tunnel_refusals_total{peer="c2"}': "0x175 500x5"},
    ),
    "McsCertificateExpires": (
        {"mcs_nats_certificate_expiration_timestamp_seconds": f"{29 * DAY_S}x180"},
        {"mcs_nats_certificate_expiration_timestamp_seconds": f"{31 * DAY_S}x180"},
    ),
}


def unit_test(alert, series, *, fires):
    firing = f'count(ALERTS{{alertname="{alert}",alertstate="firing"}})'
    expected = [{"labels": "{}", "value": 1}] if fires else []
    return {
        "name": f"{alert} {'fires' if fires else 'is silent'}",
        "interval": "30s",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [{"expr": firing, "eval_time": f"{NOW_S}s", "exp_samples": expected}],
    }


def test_each_alert_fires_on_metrics_that_show_its_failure_but_not_on_healthy_metrics(tmp_path):
    assert sorted(CASES) == sorted(rule["alert"] for rule in rules())
    tests = [
        unit_test(alert, series, fires=fires)
        for alert, states in CASES.items()
        for series, fires in zip(states, (True, False), strict=True)
    ]
    file = tmp_path / "tests.yaml"
    settings = {"rule_files": [str(ALERTS)], "evaluation_interval": "30s", "tests": tests}
    file.write_text(yaml.safe_dump(settings))

    assert "SUCCESS" in run_promtool("test", "rules", file)
