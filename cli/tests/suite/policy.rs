//! What fails a campaign, which runs it makes, and what its summary says.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{Scratch, code, run, stderr, stdout, write};

const INVARIANT: &str =
    "local function once(order) assert(not order.has_ended, 'ends twice'); order.has_ended = true end
    bus:invariant('paid_or_expired', { on = { Paid = once, Expired = once } })\n";

/// This seed finds the README's bug.
const SIM: &str = "sim --seed 10 --lasting 4s --no-shrink -j1";

/// The README's orders with requests at fixed times, and with this in the place of their invariant.
fn expiry(name: &str, rule: &str) -> Scratch {
    let scratch = Scratch::new(name);
    write(&scratch, "services/orders.lua", include_str!("../../../examples/expiry/services/orders.lua"));
    let workload = include_str!("released/expiry/workload.lua");
    write(&scratch, "workload.lua", &workload.replace("require(\"invariants\")\n", rule));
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
fn a_violation_fails_a_campaign_whose_runs_are_the_same_whether_or_not_it_is_strict() {
    let bare = expiry("policy-bare", "");
    let [plain, strict] = ["", "--strict"].map(|flag| summary(&bare, &format!("{SIM} {flag}"), 0));
    assert_eq!(plain["fingerprint"], strict["fingerprint"]);
    let project = expiry("policy-violation", INVARIANT);
    for line in [SIM, "replay 10 --lasting 4s"] {
        assert!(says(&project, line, 1).contains("VIOLATED paid_or_expired"));
    }
    says(&project, &format!("{SIM} --without clock-step"), 0);
}

#[test]
fn the_invariants_beside_a_workload_are_loaded_once() {
    let counted = format!("loads = (loads or 0) + 1 assert(loads == 1) {INVARIANT}");
    for (name, line) in [("policy-beside", ""), ("policy-required", "require('invariants')\n")] {
        let project = expiry(name, line);
        write(&project, "invariants.lua", &counted);
        assert!(says(&project, SIM, 1).contains("VIOLATED paid_or_expired"));
    }
}

#[test]
fn only_shrinking_finds_out_which_faults_are_needed() {
    let project = expiry("policy-cost", INVARIANT);
    let text = says(&project, SIM, 1);
    assert!(!text.contains("it passes without") && !text.contains("is left out"), "{text}");
    let bug = &text[text.find("bug-").expect("it is saved")..][..12];
    assert!(says(&project, &format!("shrink {bug} --time 1ms"), 1).contains("not shrunk"));
    assert!(says(&project, &format!("shrink {bug}"), 1).contains("needs time to pass"));
}

#[test]
fn an_offered_acceptance_matches_with_and_without_shrinking() {
    for (name, line) in [("policy-accept", SIM.to_owned()), ("policy-accept-small", SIM.replace("--no-shrink", ""))] {
        let project = expiry(name, INVARIANT);
        let text = says(&project, &line, 1);
        let offered = text.lines().find(|line| line.contains("-- accept:")).expect("offers one");
        assert!(!(line == SIM && offered.contains("\"after\"")), "{offered}");
        let workload = fs::read_to_string(project.join("workload.lua")).expect("is there");
        write(&project, "workload.lua", &(workload + &offered.replace(r#""reason": """#, r#""reason": "known""#)));
        says(&project, &format!("{line} --seeds 10"), 0);
    }
}

#[test]
fn a_timer_that_comes_first_is_not_reported_as_a_broken_clock() {
    let text = says(
        &expiry("policy-timer", INVARIANT),
        &format!("{} --faults timer-first --seeds 10", SIM.replace("--no-shrink", "")),
        1,
    );
    assert!(text.contains("needs time to pass") && !text.contains("jump of a clock"), "{text}");
}

#[test]
fn a_workload_makes_its_campaigns_strict() {
    let never = "bus:workflow('refund', { begins = 'Placed', ends = { 'Paid', 'Expired', 'Refunded' } })\n";
    let line = "sim --profile calm --lasting 4s --seeds 2";
    says(&expiry("policy-gap", never), line, 0);
    let project = expiry("policy-workload", &format!("{never}-- sim: --strict\n"));
    for flags in ["", "--services services --workload workload.lua"] {
        assert!(says(&project, &format!("{line} {flags}"), 3).contains("Refunded"));
    }
}

#[test]
fn a_campaign_without_invariants_says_so() {
    let project = expiry("policy-runs", "bus:sometimes('an_event', function() return true end)");
    let text = says(&project, SIM, 0);
    assert!(text.ends_with("; you have declared no invariant\n"), "{text}");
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
fn an_update_that_the_former_release_cannot_read_fails() {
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
    write(&project, "workload.lua", only_adding);
    let former = read("services/shop.lua");
    write(&project, "services/shop.lua", &former.replace("{ count = count }", "{ count = count, unit = 'kg' }"));
    let sim = "sim --seeds 4 --faults rolling-update --no-shrink -j1";
    write(&project, "services/former/shop.lua", &former);
    says(&project, sim, 0);

    write(&project, "services/former/shop.lua", &former.replace("if not count_of(data) then", "if data.unit then"));
    assert!(says(&project, sim, 1).contains("VIOLATED update_parks_no_key"));

    // This former release cannot read some of its own events, and the update is the fix.
    let broken =
        read("services/former/shop.lua").replace("{ count = count }", "{ count = count, unit = count == 3 or nil }");
    write(&project, "services/former/shop.lua", &broken);
    write(&project, "services/shop.lua", &former);
    fs::remove_dir_all(project.join(".dacapo")).expect("is there");
    says(&project, sim, 0);
}

#[test]
#[cfg(target_os = "linux")]
fn a_program_that_cannot_start_is_reported_with_the_date() {
    let scratch = crate::support::scratch_for_programs("policy-date");
    write(&scratch, "w.lua", "bus:workload(function() return { { service = 'app', path = '/' } } end)");
    for verb in ["sim --seeds 1", "replay 1"] {
        let text = says(&scratch, &format!("{verb} --profile calm --program app=/bin/false --workload w.lua"), 2);
        assert!(text.contains("cannot start") && text.contains("runs begin at 2026-01-01"), "{text}");
    }
}
