# Alerting rules for bridges to Kafka, scraped as the job `dacapo-bridge`. `bridge out` is also a service, so the bus's rules
# tell of its backlog and its parked keys.
groups:
  - name: dacapo-bridge
    rules:
      - alert: DacapoBridgeDown
        expr: up{job="dacapo-bridge"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The bridge {{ $labels.instance }} does not respond."
      - alert: DacapoBridgeUnhealthy
        expr: dacapo_bridge_healthy == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The bridge {{ $labels.direction }} of {{ $labels.topic }} cannot go on. Its /health_check says why."
      - alert: DacapoBridgeLags
        expr: dacapo_bridge_lag_seconds > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The bridge {{ $labels.direction }} of {{ $labels.topic }} is behind for {{ $value | humanizeDuration }}."
      - alert: DacapoBridgeRecordsRefused
        expr: increase(dacapo_bridge_refused_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Records of {{ $labels.topic }} were refused. The bridge's log has the reasons."
      # These three counters mostly grow before the first scrape, where `increase` would not see it.
      - alert: DacapoBridgeMissedRecords
        expr: dacapo_bridge_missed_total > 0 unless dacapo_bridge_missed_total == dacapo_bridge_missed_total offset 1h
        labels: { severity: critical }
        annotations:
          summary: "Kafka has deleted records of {{ $labels.topic }} that the log or its copy needs. The bridge's log has the offsets."
      - alert: DacapoBridgePartitionTruncated
        expr: dacapo_bridge_truncated_total > 0 unless dacapo_bridge_truncated_total == dacapo_bridge_truncated_total offset 1h
        labels: { severity: critical }
        annotations:
          summary: "A partition of {{ $labels.topic }} has lost its newest records. The bridge's log has the offsets."
      - alert: DacapoBridgeVersionsTwice
        expr: >-
          dacapo_bridge_reused_versions_total > 0
          unless dacapo_bridge_reused_versions_total == dacapo_bridge_reused_versions_total offset 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.topic }} has events that a restore took back. The bridge's log has their keys and versions."
