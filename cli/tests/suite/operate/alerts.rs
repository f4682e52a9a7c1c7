//! The rules for Prometheus, run by promtool: each alert fires for the log that is in trouble, and for no other.

use std::{collections::BTreeSet, fs, process::Command};

use serde_json::{Value, json};

use crate::support::{Scratch, stderr, stdout};

const RULES: [&str; 3] = [
    concat!(env!("CARGO_MANIFEST_DIR"), "/../ops/alerts.yaml"),
    concat!(env!("CARGO_MANIFEST_DIR"), "/../ops/bridge/alerts.yaml"),
    concat!(env!("CARGO_MANIFEST_DIR"), "/../ops/check/alerts.yaml"),
];

// Values in promtool's notation, one a minute.
const ZERO: &str = "0x30";
const ONE: &str = "1x30";
const HIGH: &str = "9999x30";
const GROWS: &str = "0+60x30";
const DROPS: &str = "1x4 0x25";
const ENDS: &str = "1x4 stale";

/// An alert, a metric, its values while all is well, and those that raise the alert.
const TROUBLES: &[(&str, &str, &str, &str)] = &[
    ("DacapoNotReady", "dacapo_ready", ONE, DROPS),
    ("DacapoRestarted", "dacapo_restarts_total", ZERO, GROWS),
    ("DacapoBackupBehind", "dacapo_backup_lag_seconds", ZERO, GROWS),
    ("DacapoBackupMissing", "dacapo_backup_lag_seconds", ZERO, ENDS),
    ("DacapoDiskFilling", "dacapo_disk_free_bytes", HIGH, "3900-60x30"),
    ("DacapoServicePaused", "dacapo_service_paused", ZERO, ONE),
    ("DacapoBacklogOld", "dacapo_service_backlog_age_seconds", ZERO, GROWS),
    ("DacapoBacklogLarge", "dacapo_service_backlog_events", ZERO, HIGH),
    ("DacapoBacklogUnknown", "dacapo_timers_overdue", ZERO, ENDS),
    ("DacapoKeysParked", "dacapo_service_lanes_parked", ZERO, ONE),
    ("DacapoHandlerKeepsLosing", "dacapo_service_conflicts_in_a_row", ONE, HIGH),
    ("DacapoCallsPaused", "dacapo_service_calls_paused", ZERO, ONE),
    ("DacapoCallMayOutliveKey", "dacapo_service_call_may_outlive_key", ZERO, ONE),
    ("DacapoCallsFailed", "dacapo_call_failed_timestamp_seconds", ZERO, GROWS),
    ("DacapoTimersOverdue", "dacapo_timers_overdue_seconds", ZERO, GROWS),
    ("DacapoTimerFailed", "dacapo_timers_failed", ZERO, ONE),
    ("DacapoTimersUntaken", "dacapo_timers_untaken", ZERO, ONE),
    ("DacapoClocksDiffer", "dacapo_clock_skew_seconds", ZERO, HIGH),
    ("DacapoClockJumped", "dacapo_clock_jumps_total", ZERO, "0x4 1x25"),
    ("DacapoTickFailed", "dacapo_tick_failed_timestamp_seconds", ZERO, GROWS),
    ("DacapoIdsViolated", "dacapo_check_violated", ZERO, ONE),
    ("DacapoIdsStuck", "dacapo_check_stuck", ZERO, ONE),
    ("DacapoInvariantStopped", "dacapo_check_stopped", ZERO, ONE),
    ("DacapoIdsNotJudged", "dacapo_check_not_judged", ZERO, ONE),
    ("DacapoCheckWarns", "dacapo_check_warnings", ZERO, ONE),
    ("DacapoLogSilent", "dacapo_check_newest_event_age_seconds", ZERO, HIGH),
    ("DacapoInvariantIdle", "dacapo_check_ids", ONE, ZERO),
    ("DacapoInvariantSlow", "dacapo_check_spent_seconds_total", ZERO, GROWS),
    ("DacapoInvariantLosesValues", "dacapo_check_lost_variables", ZERO, ONE),
    ("DacapoCheckFileBroken", "dacapo_check_file_broken", ZERO, ONE),
    ("DacapoCheckLags", "dacapo_check_lag_seconds", ZERO, GROWS),
    ("DacapoCheckDown", "dacapo_check_position", ONE, ENDS),
    ("DacapoBridgeDown", "up", ONE, DROPS),
    ("DacapoBridgeUnhealthy", "dacapo_bridge_healthy", ONE, DROPS),
    ("DacapoBridgeLags", "dacapo_bridge_lag_seconds", ZERO, GROWS),
    ("DacapoBridgeRecordsRefused", "dacapo_bridge_refused_total", ZERO, GROWS),
    ("DacapoBridgeMissedRecords", "dacapo_bridge_missed_total", ZERO, ONE),
    ("DacapoBridgePartitionTruncated", "dacapo_bridge_truncated_total", ZERO, ONE),
    ("DacapoBridgeVersionsTwice", "dacapo_bridge_reused_versions_total", ZERO, ONE),
];

fn series(metric: &str, job: &str, instance: &str, values: &str) -> Value {
    let file = if metric == "dacapo_store_bytes" { r#",file="store""# } else { "" };
    json!({ "series": format!(r#"{metric}{{job="{job}",instance="{instance}"{file}}}"#), "values": values })
}

/// All metrics of a job that is well, but for one.
fn healthy_without(job: &str, left_out: &str) -> Vec<Value> {
    let mut metrics: BTreeSet<_> = TROUBLES.iter().map(|(_, metric, well, _)| (*metric, *well)).collect();
    metrics.extend([("dacapo_store_bytes", HIGH), ("dacapo_disk_size_bytes", HIGH)]);
    metrics.retain(|(metric, _)| *metric != left_out);
    metrics.into_iter().map(|(metric, values)| series(metric, job, "a", values)).collect()
}

/// Demands that exactly these alerts fire in the end, each once, and with this job.
fn assert_firing(input: &[Value], alerts: &[(&str, &str)]) {
    let sample = |(alert, job): &(&str, &str)| {
        let job = if job.is_empty() { String::new() } else { format!(r#",job="{job}""#) };
        json!({ "labels": format!(r#"{{alertname="{alert}"{job}}}"#), "value": 1 })
    };
    let check = json!({
        "expr": r#"count by (alertname, job) (ALERTS{alertstate="firing"})"#,
        "eval_time": "30m",
        "exp_samples": alerts.iter().map(sample).collect::<Vec<_>>(),
    });
    let test = json!({ "interval": "1m", "input_series": input, "promql_expr_test": [check] });
    let scratch = Scratch::new("alerts");
    let file = scratch.join("test.yaml");
    fs::write(&file, json!({ "rule_files": RULES, "tests": [test] }).to_string()).expect("is written");
    match Command::new("promtool").args(["test", "rules"]).arg(file).output() {
        Ok(output) => assert!(output.status.success(), "{}{}", stdout(&output), stderr(&output)),
        Err(_) => dacapo_testkit::skip("promtool is not installed"),
    }
}

#[test]
fn each_alert_fires_for_its_own_log_among_many() {
    let rules = RULES.map(|file| fs::read_to_string(file).expect("can be read")).concat();
    for alert in rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(TROUBLES.iter().any(|row| row.0 == alert), "add {alert} to TROUBLES");
    }
    let (mut input, mut alerts) = (healthy_without("dacapo", ""), Vec::new());
    // Each trouble has a job of its own, which is named after it.
    for &(alert, metric, _, values) in TROUBLES {
        input.extend(healthy_without(alert, metric));
        input.push(series(metric, alert, "a", values));
        alerts.push((alert, alert));
    }
    assert_firing(&input, &alerts);
}

#[test]
fn a_dead_bus_is_noticed_while_another_log_answers() {
    let mut input = healthy_without("cluster", "");
    input.extend([
        series("up", "cluster", "former-leader", DROPS),
        series("dacapo_ready", "cluster", "former-leader", ENDS),
        series("dacapo_ready", "cluster", "standby", ZERO),
        series("up", "shop", "a", DROPS),
        series("dacapo_ready", "shop", "a", ENDS),
        series("up", "without-target", "a", ENDS),
        series("dacapo_ready", "without-target", "a", ENDS),
        series("up", "dacapo-never-started", "a", ZERO),
        series("up", "dacapo-bridge-staging", "a", ZERO),
        series("up", "no-bus", "a", ZERO),
    ]);
    let mut alerts = ["shop", "without-target", "dacapo-never-started"].map(|job| ("DacapoNotReady", job)).to_vec();
    alerts.push(("DacapoBridgeDown", "dacapo-bridge-staging"));
    assert_firing(&input, &alerts);
    assert_firing(&[series("up", "no-bus", "a", ONE)], &[("DacapoNotReady", "")]);
}
