# Alerting rules for bridges to Kafka, scraped as jobs such as `dacapo-bridge` and `dacapo-bridge-staging`.
# `bridge out` is also a service, so the bus's rules tell of its backlog and its parked keys.
groups:
  - name: dacapo-bridge
    rules:
      - alert: DacapoBridgeDown
        # A job of another name is known by what it has reported.
        expr: up{job=~"dacapo.*bridge.*"} == 0 or up == 0 and on (job, instance) last_over_time(dacapo_bridge_healthy[15d])
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: The bridge {{ $labels.instance }} does not respond."
      - alert: DacapoBridgeUnhealthy
        expr: dacapo_bridge_healthy == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: The bridge {{ $labels.direction }} of {{ $labels.topic }} cannot go on. Its /health_check says why."
      - alert: DacapoBridgeLags
        expr: dacapo_bridge_lag_seconds > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The bridge {{ $labels.direction }} of {{ $labels.topic }} is behind for {{ $value | humanizeDuration }}."
      - alert: DacapoBridgeRecordsRefused
        expr: increase(dacapo_bridge_refused_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: Records of {{ $labels.topic }} were refused. The bridge's log has the reasons."
      # These three counters mostly grow before the first scrape, where `increase` would not see it.
      - alert: DacapoBridgeMissedRecords
        expr: dacapo_bridge_missed_total > 0 unless dacapo_bridge_missed_total == dacapo_bridge_missed_total offset 1h
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: Kafka has deleted records of {{ $labels.topic }} that the log or its copy needs. The bridge's log has the offsets."
      - alert: DacapoBridgePartitionTruncated
        expr: dacapo_bridge_truncated_total > 0 unless dacapo_bridge_truncated_total == dacapo_bridge_truncated_total offset 1h
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: A partition of {{ $labels.topic }} has lost its newest records. The bridge's log has the offsets."
      - alert: DacapoBridgeVersionsTwice
        expr: >-
          dacapo_bridge_reused_versions_total > 0
          unless dacapo_bridge_reused_versions_total == dacapo_bridge_reused_versions_total offset 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.topic }} has events that a restore took back. The bridge's log has their keys and versions."
