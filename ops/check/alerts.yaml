# Alerting rules for `dacapo check --follow`, scraped as a job whose name is `dacapo-check`, or begins with `dacapo-check-`.
groups:
  - name: dacapo-check
    rules:
      - alert: DacapoIdsViolated
        expr: dacapo_check_violated > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} ids have broken {{ $labels.invariant }}. `dacapo check` and the viewer list them."
      - alert: DacapoIdsStuck
        expr: dacapo_check_stuck > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} ids of {{ $labels.invariant }} are stuck. `dacapo check` and the viewer list them."
      - alert: DacapoInvariantStopped
        expr: dacapo_check_stopped == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.invariant }} has a mistake, and does not judge the ids that meet it. The monitor's log has the line."
      - alert: DacapoIdsNotJudged
        # A forgotten value never comes back, so this ends a day after the count has last grown.
        expr: dacapo_check_not_judged > 0 unless dacapo_check_not_judged <= last_over_time(dacapo_check_not_judged[1d] offset 1d)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.invariant }} does not judge {{ $value }} ids. `dacapo check` and the viewer say why."
      - alert: DacapoCheckWarns
        expr: dacapo_check_warnings > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: A rule may judge less than it seems to, as after a field was renamed. The monitor's log has {{ $value }} warnings."
      - alert: DacapoLogSilent
        # Raise the limit for a log that is quiet at night.
        expr: dacapo_check_newest_event_age_seconds > 3600
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The monitor has seen no event for {{ $value | humanizeDuration }}. It may read a copy that no longer follows."
      - alert: DacapoInvariantLosesValues
        expr: dacapo_check_lost_variables > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: An invariant keeps a value outside its state, and may miss violations. The monitor's log names it."
      - alert: DacapoInvariantIdle
        expr: dacapo_check_ids == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.invariant }} has judged no id. Check the names of its types, and whether all its ids are forgotten."
      - alert: DacapoInvariantSlow
        expr: rate(dacapo_check_spent_seconds_total[5m]) > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.invariant }} takes most of the monitor's time."
      - alert: DacapoCheckFileBroken
        expr: dacapo_check_file_broken == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The edited invariants cannot be loaded, so the former ones judge. A restart would fail."
      - alert: DacapoCheckLags
        expr: dacapo_check_lag_seconds > 300
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}: The monitor has been behind for {{ $value | humanizeDuration }}. Its log says why."
      - alert: DacapoCheckDown
        # The second part finds a job of another name, and one whose target has vanished.
        expr: >-
          max by (job) (up{job=~"dacapo-check(-.*)?"}) == 0
          or (max by (job) (last_over_time(dacapo_check_position[1d])) unless max by (job) (dacapo_check_position))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}: The monitor does not respond, so nothing watches the invariants."
