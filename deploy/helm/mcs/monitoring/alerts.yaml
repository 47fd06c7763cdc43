# Alerting rules for the metrics of `mcs scheduler` and `mcs agent`. List this file in Prometheus'
# rule_files, or use it as the spec of a PrometheusRule. The rules also work in a cluster that runs
# no scheduler. Each `runbook` annotation names the documentation section that explains what to do.
groups:
  - name: mcs-scheduler
    rules:
      - alert: McsSchedulerInactive
        # An active scheduler appends a decision at least every 5 seconds. The alert does not fire
        # in a cluster that has not run any scheduler for a day.
        expr: |
          count(last_over_time(mcs_pods_waiting[1d]))
          unless on () sum(rate(mcs_events_appended_total{stream="DECISIONS"}[2m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No mcs scheduler is active
          description: New pods either run in their source cluster or stay Pending. Running pods are not affected.
          runbook: docs/troubleshooting/alerts.md#mcsschedulerinactive
      - alert: McsSchedulerBehind
        expr: mcs_fold_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An mcs scheduler is {{ $value | humanizeDuration }} behind the log
          description: "{{ $labels.instance }} places pods late, based on an outdated view of the clusters."
          runbook: docs/troubleshooting/alerts.md#mcsschedulerbehind
      - alert: McsClusterSilent
        # Agents report every 5 seconds. A cluster is marked as lost after 40 seconds without a
        # report, or after the time set by --lost-after.
        expr: min by (cluster) (mcs_cluster_observation_age_seconds) > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} has stopped reporting to mcs
          description: >-
            The last report arrived {{ $value | humanizeDuration }} ago. After 5 minutes, the other
            clusters evict their pods that run in this cluster.
          runbook: docs/troubleshooting/alerts.md#mcsclustersilent
      - alert: McsPodsWaiting
        expr: |
          max(mcs_pods_waiting) > 0
          unless on () sum(increase(mcs_events_appended_total{event="pod.placed"}[30m])) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} pods are waiting, and no pod has been placed for 30 minutes"
          description: The clusters are full, or no cluster meets the requirements of these pods.
          runbook: docs/troubleshooting/alerts.md#mcspodswaiting
      - alert: McsLogFull
        expr: sum without (stream) (mcs_log_bytes) > 0.9 * (mcs_log_limit_bytes > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The mcs event log uses {{ $value | humanize1024 }}B, over 90 % of its limit
          description: The scheduler cannot trim the log. When NATS runs out of storage, no new pod is placed.
          runbook: docs/troubleshooting/alerts.md#mcslogfull

  - name: mcs-log
    rules:
      - alert: McsAppendFailing
        expr: sum by (instance) (rate(mcs_append_retries_total[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: An mcs agent cannot append to the log
          description: "{{ $labels.instance }} cannot reach NATS, or NATS is out of storage."
          runbook: docs/troubleshooting/alerts.md#mcsappendfailing
      - alert: McsAppendSlow
        expr: histogram_quantile(0.99, sum by (stream, le) (rate(mcs_append_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Appends to {{ $labels.stream }} take {{ $value | humanizeDuration }}
          description: This is the 99th percentile of the append latency. Slow appends delay the placement of pods.
          runbook: docs/troubleshooting/alerts.md#mcsappendslow
      - alert: McsEventsMissing
        # The counter does not exist until it is first incremented, and increase() misses that
        # first step. The second line covers this case.
        expr: |
          increase(mcs_frames_missing_total[15m]) > 0
          or (mcs_frames_missing_total unless mcs_frames_missing_total offset 15m)
        labels: {severity: critical}
        annotations:
          summary: Events are missing in {{ $labels.stream }}
          description: "{{ $labels.instance }} found a gap in the log."
          runbook: docs/troubleshooting/alerts.md#mcseventsmissing
      - alert: McsEventsSkipped
        # Every scheduler reports the total for the whole log, even after a restart. So the rule
        # compares the maximum over all schedulers instead of using increase().
        expr: |
          max by (reason, writer) (mcs_frames_skipped_total)
          > (max by (reason, writer) (mcs_frames_skipped_total offset 15m)
             or 0 * max by (reason, writer) (mcs_frames_skipped_total))
        labels: {severity: warning}
        annotations:
          summary: "Events are skipped: {{ $labels.reason }}"
          description: "{{ with $labels.writer }}The skipped events were written by cluster {{ . }}.{{ else }}An agent skipped events while reading the log.{{ end }}"
          runbook: docs/troubleshooting/alerts.md#mcseventsskipped

  - name: mcs-agent
    rules:
      - alert: McsReconcileFailing
        # An object that keeps failing is retried every 10 seconds, which exceeds this threshold.
        expr: sum by (instance, queue) (rate(mcs_workqueue_retries_total[10m])) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.queue }} controller of an mcs agent keeps failing
          description: "{{ $labels.instance }} keeps retrying the same objects. See its log for their names."
          runbook: docs/troubleshooting/alerts.md#mcsreconcilefailing
      - alert: McsObjectsSkipped
        expr: |
          increase(mcs_objects_skipped_total[15m]) > 0
          or (mcs_objects_skipped_total unless mcs_objects_skipped_total offset 15m)
        labels: {severity: warning}
        annotations:
          summary: An mcs agent cannot handle some {{ $labels.resource }}
          description: This is a bug in mcs. See the log of {{ $labels.instance }} for the affected objects.
          runbook: docs/troubleshooting/alerts.md#mcsobjectsskipped
      - alert: McsCertificateExpires
        expr: mcs_nats_certificate_expiration_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A certificate for NATS expires in {{ $value | humanizeDuration }}
          description: "{{ $labels.instance }} cannot connect to NATS after the certificate expires."
          runbook: docs/troubleshooting/alerts.md#mcscertificateexpires

  - name: mcs-connections
    rules:
      - alert: McsConnectionsLost
        expr: |
          increase(mcs_tunnel_lost_connections_total[10m]) > 0
          or (mcs_tunnel_lost_connections_total unless mcs_tunnel_lost_connections_total offset 10m)
        labels: {severity: warning}
        annotations:
          summary: Connections with cluster {{ $labels.peer }} were reset
          description: "{{ $labels.instance }} lost the mcs process at the other end of open connections."
          runbook: docs/troubleshooting/alerts.md#mcsconnectionslost
      - alert: McsConnectionLimitReached
        expr: |
          increase(mcs_tunnel_limit_refusals_total[10m]) > 0
          or (mcs_tunnel_limit_refusals_total unless mcs_tunnel_limit_refusals_total offset 10m)
        labels: {severity: warning}
        annotations:
          summary: Connections with cluster {{ $labels.peer }} have reached a limit
          description: "{{ $labels.instance }} refuses new connections of at least one namespace."
          runbook: docs/troubleshooting/alerts.md#mcsconnectionlimitreached
      - alert: McsConnectionsRefused
        expr: rate(mcs_tunnel_refusals_total[5m]) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Connections with cluster {{ $labels.peer }} keep being refused
          description: "See the log of {{ $labels.instance }} for the clients and the causes."
          runbook: docs/troubleshooting/alerts.md#mcsconnectionsrefused
