# Alerting rules for Prometheus: name this file under `rule_files`. Adjust the thresholds to your services.
# Only the leader reports what waits, so the rules leave `instance` out, and one `job` stands for one log.
groups:
  - name: dacapo
    rules:
      - alert: DacapoNotReady
        # A dead bus has no metrics. Its job is known by its name, or by what it has reported: for 15 days while it is
        # scraped in vain, and for a day once it has no target.
        expr: >
          max without (instance) (dacapo_ready) == 0
          or (
            max without (instance) (up{job=~"dacapo.*", job!~".*bridge.*|dacapo-check(-.*)?"}) == 0
            or max without (instance) (up) == 0 and on (job) last_over_time(dacapo_ready[15d])
            or on (job) max by (job) (last_over_time(dacapo_ready[1d]))
          ) unless on (job) dacapo_ready
          or on () absent(dacapo_ready)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.job }}{{ . }}: {{ end }}No bus accepts events. See /readyz and the log of each bus."
      - alert: DacapoRestarted
        expr: increase(dacapo_restarts_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The bus stopped and recovered. Its log says why."
      - alert: DacapoBackupBehind
        expr: dacapo_backup_lag_seconds > 60
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: The backup is {{ $value | humanizeDuration }} behind. See the log of `dacapo backup --follow`."
      - alert: DacapoBackupMissing
        # Only a store on SQLite has a size. Remove this rule if you do without a following backup.
        expr: dacapo_store_bytes{file="store"} unless ignoring (file) dacapo_backup_lag_seconds
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: No following backup has caught up with this store. Run `dacapo backup --follow`, or see its log."
      - alert: DacapoDiskFilling
        # A tenth is left, or the last hour's trend fills it within a day. Watch the disks of PostgreSQL yourself.
        expr: >
          dacapo_disk_free_bytes < 0.1 * dacapo_disk_size_bytes
          or dacapo_disk_free_bytes < 0.4 * dacapo_disk_size_bytes and predict_linear(dacapo_disk_free_bytes[1h], 86400) < 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: The store's disk has {{ $value | humanize1024 }}B left. When it is full, the bus refuses events."
      - alert: DacapoServicePaused
        expr: max without (instance) (dacapo_service_paused) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: An operator has paused {{ $labels.service }}. `dacapo pause --resume` ends that."
      - alert: DacapoBacklogOld
        expr: max without (instance) (dacapo_service_backlog_age_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: An event has waited for {{ $labels.service }} for {{ $value | humanizeDuration }}. Run `dacapo why`."
      - alert: DacapoBacklogLarge
        expr: max without (instance) (dacapo_service_backlog_events) > 5000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: At least {{ $value }} events wait for {{ $labels.service }}. Run `dacapo why`."
      - alert: DacapoBacklogUnknown
        expr: dacapo_ready == 1 unless dacapo_timers_overdue
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The store is too slow to count what waits."
      - alert: DacapoKeysParked
        expr: max without (instance) (dacapo_service_lanes_parked) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: Keys of {{ $labels.service }} are parked. `dacapo why` has their errors, and says whether the bus retries them."
      - alert: DacapoHandlerKeepsLosing
        expr: max without (instance) (dacapo_service_conflicts_in_a_row) >= 8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: A handler of {{ $labels.service }} runs again and again, since a key that it demands keeps changing. See `dacapo why`."
      - alert: DacapoCallsPaused
        expr: max without (instance) (dacapo_service_calls_paused) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: Calls of {{ $labels.service }} keep failing. `dacapo why` has their last status."
      - alert: DacapoCallMayOutliveKey
        expr: max without (instance) (dacapo_service_call_may_outlive_key) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: A call of {{ $labels.service }} has waited for 20 hours. If its provider forgets keys after a day, a repeat takes effect twice. See `dacapo why`."
      - alert: DacapoCallsFailed
        # A declined payment is no trouble. Leave out the other statuses that your handlers expect, too.
        # An unknown effect always counts. The rule looks back, since a bus forgets these calls when it restarts.
        expr: >
          time() - max without (instance) (
            max_over_time(dacapo_call_failed_timestamp_seconds{status!="402"}[15m])
            or max_over_time(dacapo_call_failed_timestamp_seconds{effect="unknown"}[15m])
          ) < 900
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: Calls of {{ $labels.service }} ended as {{ $labels.effect }}, with status {{ $labels.status }}. `dacapo why` names their keys."
      - alert: DacapoTimersOverdue
        expr: max without (instance) (dacapo_timers_overdue_seconds) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: Timers are up to {{ $value | humanizeDuration }} late."
      - alert: DacapoTimerFailed
        expr: max without (instance) (dacapo_timers_failed) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The log refused the event of a timer. `dacapo why` names its key."
      - alert: DacapoTimersUntaken
        expr: max without (instance) (dacapo_timers_untaken) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: Timers have fired {{ $labels.type }}, which no service takes. `dacapo why` names their keys."
      - alert: DacapoClocksDiffer
        expr: dacapo_clock_skew_seconds > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} from its database's. Set the wrong one."
      - alert: DacapoClockJumped
        expr: increase(dacapo_clock_jumps_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The clock of {{ $labels.instance }} has jumped, so timers may have fired early. See `dacapo why`."
      - alert: DacapoTickFailed
        expr: time() - max without (instance) (dacapo_tick_failed_timestamp_seconds) < 900
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: A tick of {{ $labels.timer }} in {{ $labels.service }} has failed. See the log of that service."
