//! What fails a campaign, which runs it makes, and what its summary says.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{Scratch, code, run, stderr, stdout};

const INVARIANT: &str =
    "local function once(order) assert(not order.has_ended, 'ends twice'); order.has_ended = true end
    bus:invariant('paid_or_expired', { on = { Paid = once, Expired = once } })\n";

/// In this seed, a strict campaign finds the README's bug.
const SIM: &str = "sim --seed 10 --lasting 4s --no-shrink -j1";

fn save(project: &Path, file: &str, text: &str) {
    let file = project.join(file);
    fs::create_dir_all(file.parent().expect("is in the project")).expect("is made");
    fs::write(file, text).expect("is written");
}

/// The README's orders with requests at fixed times, not strict, and with this in the place of their invariant.
fn expiry(name: &str, rule: &str) -> Scratch {
    let scratch = Scratch::new(name);
    save(&scratch, "services/orders.lua", include_str!("../../../examples/expiry/services/orders.lua"));
    let workload = include_str!("released/expiry/workload.lua");
    save(&scratch, "workload.lua", &workload.replace("require(\"invariants\")\n", rule));
    scratch
}

#[track_caller]
fn says(project: &Path, line: &str, exit: i32) -> String {
    let output = run(project, &line.split_whitespace().collect::<Vec<_>>());
    let text = stderr(&output) + &stdout(&output);
    assert_eq!(code(&output), exit, "{line}: {text}");
    text
}

#[track_caller]
fn summary(project: &Path, line: &str, exit: i32) -> Value {
    let text = says(project, &format!("{line} --json"), exit);
    serde_json::from_str(text.lines().last().expect("prints something")).expect("is JSON")
}

#[test]
fn a_warning_fails_once_its_advice_is_followed_and_no_rule_changes_the_run() {
    let bare = expiry("policy-bare", "");
    let fingerprint = summary(&bare, SIM, 0)["fingerprint"].clone();
    let project = expiry("policy-advice", INVARIANT);
    let warned = summary(&project, SIM, 0);
    assert_eq!(warned["fingerprint"], fingerprint);
    assert_eq!(warned["entries"][0]["level"], "if_strict");
    assert_eq!(warned["entries"][0]["advice"], "to fail for it, add --strict");
    says(&project, &format!("{SIM} --faults timer-first --seeds 10"), 1);
    says(&project, &format!("{SIM} --strict"), 1);
    says(&project, "replay 10 --lasting 4s --strict", 1);
}

#[test]
fn a_timer_that_comes_first_is_not_reported_as_a_broken_clock() {
    let text = says(&expiry("policy-timer", INVARIANT), &format!("{SIM} --faults timer-first --seeds 10"), 1);
    assert!(text.contains("needs time to pass") && !text.contains("jump of a clock"), "{text}");
}

#[test]
fn a_strict_merge_does_not_pass_what_a_strict_campaign_fails_for() {
    let project = expiry("policy-merge", INVARIANT);
    says(&project, &format!("{SIM} --seeds 2 --partition 1/1 --report parts"), 0);
    says(&project, "bugs merge parts --no-shrink", 0);
    let merged = summary(&project, "bugs merge parts --no-shrink --strict", 3);
    assert!(merged["untested"].to_string().contains("would fail a strict campaign"), "{merged}");
}

#[test]
fn a_workload_makes_its_campaigns_and_replays_strict() {
    let project = expiry("policy-workload", &format!("{INVARIANT}-- sim: --strict"));
    for line in [SIM, "replay 10 --lasting 4s", &format!("{SIM} --services services --workload workload.lua")] {
        assert!(says(&project, line, 1).contains("VIOLATED paid_or_expired"));
    }
}

#[test]
fn a_strict_seed_has_one_run_and_a_campaign_without_invariants_says_so() {
    let project = expiry("policy-runs", "bus:sometimes('an_event', function() return true end)");
    assert!(says(&project, &format!("{SIM} --stats"), 0).contains(" as drawn 1 · as if strict 1\n"));
    let text = says(&project, &format!("{SIM} --stats --strict"), 0);
    assert!(text.contains(" as drawn 1\n") && text.ends_with("; you have declared no invariant\n"), "{text}");
}

#[test]
fn the_summary_of_a_new_project_is_short_and_begins_with_its_invariant() {
    let scratch = Scratch::new("policy-new");
    says(&scratch, "new service shop", 0);
    let text = says(&scratch.join("shop"), "sim --seeds 2", 0);
    let lines: Vec<&str> = text.lines().collect();
    assert!(lines.len() <= 8 && lines.iter().all(|line| line.chars().count() <= 100), "{text}");
    assert!(lines[1].starts_with("invariants  shelves  "), "{text}");
    assert_eq!(lines.last(), Some(&"passed: every property held in 2 seeds"));
}

#[test]
fn an_update_that_the_former_release_cannot_read_warns_and_fails_if_strict() {
    let scratch = Scratch::new("policy-update");
    says(&scratch, "new service shop", 0);
    let project = scratch.join("shop");
    let read = |file| fs::read_to_string(project.join(file)).expect("is there");
    // Taking reads a shelf, and such a route fails any campaign.
    let only_adding = "bus:untested('Taken', '/shelves/*') require('invariants')
        bus:workload(function(customers, operations, seconds)
          local list = {}
          for place = 1, operations do
            list[place] = { customer = math.random(0, customers - 1), at = math.random() * seconds, service = 'shop',
              path = '/shelves/' .. math.random(3) .. '/add', body = { count = math.random(10) } }
          end
          return list
        end)";
    save(&project, "workload.lua", only_adding);
    let former = read("services/shop.lua");
    save(&project, "services/shop.lua", &former.replace("{ count = count }", "{ count = count, unit = 'kg' }"));
    let sim = "sim --seeds 4 --faults rolling-update --no-shrink -j1";
    save(&project, "services/former/shop.lua", &former);
    says(&project, &format!("{sim} --strict"), 0);

    save(&project, "services/former/shop.lua", &former.replace("if not count_of(data) then", "if data.unit then"));
    assert!(says(&project, sim, 0).contains("WARNING update_parks_no_key would fail a strict campaign"));
    assert!(says(&project, &format!("{sim} --strict"), 1).contains("VIOLATED update_parks_no_key"));

    // This former release cannot read some of its own events, and the update is the fix.
    let broken =
        read("services/former/shop.lua").replace("{ count = count }", "{ count = count, unit = count == 3 or nil }");
    save(&project, "services/former/shop.lua", &broken);
    save(&project, "services/shop.lua", &former);
    fs::remove_dir_all(project.join(".dacapo")).expect("is there");
    says(&project, &format!("{sim} --strict"), 0);
}

#[test]
#[cfg(target_os = "linux")]
fn a_program_that_cannot_start_is_reported_with_the_date() {
    let scratch = crate::support::scratch_for_programs("policy-date");
    save(&scratch, "w.lua", "bus:workload(function() return { { service = 'app', path = '/' } } end)");
    for verb in ["sim --seeds 1", "replay 1"] {
        let text = says(&scratch, &format!("{verb} --profile calm --program app=/bin/false --workload w.lua"), 2);
        assert!(text.contains("cannot start") && text.contains("runs begin at 2026-01-01"), "{text}");
    }
}
