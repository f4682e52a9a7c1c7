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
          summary: "{{ $labels.job }}: {{ $labels.invariant }} has a mistake, and judges nothing. The monitor's log has the line."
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
          summary: "{{ $labels.job }}: {{ $labels.invariant }} has judged no id. Check the names of its types."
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
